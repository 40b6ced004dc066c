"""The AWS provider against a real node: what is applied reads back without a difference.

The example of terraform.md is applied, then `terraform.tf` with more settings, between regions
that are paired.
"""

import os
import re
import subprocess
from pathlib import Path

import pytest

from tests.probe.cluster import ROOT, LightCluster
from tests.programs import INSTALLED, program

pytestmark = [
    pytest.mark.clients,
    pytest.mark.needs("opentofu", "terraform-provider-aws"),
    pytest.mark.timeout(1800),
]

PROVIDERS = INSTALLED.parent / "plugins/registry.terraform.io/hashicorp/aws"
EXAMPLE = re.compile(r"```hcl\n(.*?)```", re.DOTALL)
STEP_SECONDS = 900
STEPS = (
    ("init", "-input=false"),
    ("apply", "-auto-approve"),
    ("plan", "-detailed-exitcode"),
)
CHANGES = {
    'team = "web"': 'unit = "web"',
    '"/apps/"': '"/jobs/"',
    '"test"': '"live"',
    '["s3:GetObject"]': '["s3:GetObject*"]',
}


@pytest.fixture(scope="module")
def cluster():
    with LightCluster(topology="us-east-1:1,eu-west-1:1") as running:
        yield running


def configuration(name):
    """Return the example of the page, or its provider with the resources of terraform.tf."""
    [example] = EXAMPLE.findall((ROOT / "docs/reference/terraform.md").read_text(encoding="utf-8"))
    if name == "example":
        return example
    provider = example[: example.index('resource "')]
    return provider + Path(__file__).with_name(name).read_text(encoding="utf-8")


@pytest.mark.parametrize("name", ["example", "terraform.tf"])
def test_terraform_applies_without_drift_and_destroys(name, cluster, tmp_path):
    (tmp_path / "main.tf").write_text(configuration(name), encoding="utf-8")
    run = runner(tmp_path, cluster.report)
    for step in STEPS:
        run(*step)
    iam = cluster.s3(cluster.report["nodes"][0], service="iam")
    if name == "example":
        change_user_and_policy(tmp_path / "main.tf", run, iam)
        tags = cluster.s3(cluster.report["nodes"][0]).get_bucket_tagging(Bucket="photos")
        assert tags["TagSet"] == [{"Key": "unit", "Value": "web"}]
    run("destroy", "-auto-approve")
    assert iam.list_users(PathPrefix="/jobs/")["Users"] == []
    assert iam.list_policies(Scope="Local")["Policies"] == []


def change_user_and_policy(file, run, iam):
    """Apply `CHANGES`, and give the user what only `force_destroy` removes."""
    text = file.read_text(encoding="utf-8")
    for old, new in CHANGES.items():
        text = text.replace(old, new)
    file.write_text(text, encoding="utf-8")
    run("apply", "-auto-approve")
    user = iam.get_user(UserName="ci")["User"]
    assert (user["Path"], user["Tags"]) == ("/jobs/", [{"Key": "stage", "Value": "live"}])
    assert iam.list_policies(Scope="Local")["Policies"][0]["DefaultVersionId"] == "v2"
    iam.create_access_key(UserName="ci")
    iam.attach_user_policy(UserName="ci", PolicyArn="arn:aws:iam::aws:policy/AmazonS3FullAccess")


def runner(place, report):
    """Return a function that runs OpenTofu in a folder, against the first node."""
    binary = next(PROVIDERS.glob("*/*/terraform-provider-aws*"), None)
    assert binary, "The AWS provider is missing: `make terraform` installs it"
    mirror = place / "mirror/registry.opentofu.org/hashicorp/aws" / binary.parent.parent.name
    mirror.mkdir(parents=True)
    (mirror / binary.parent.name).symlink_to(binary.parent)
    settings = place / "tofurc"
    settings.write_text(
        f'provider_installation {{\n filesystem_mirror {{\n path = "{place}/mirror"\n }}\n}}\n'
    )
    env = os.environ | {
        "AWS_ACCESS_KEY_ID": report["access_key"],
        "AWS_SECRET_ACCESS_KEY": report["secret_key"],
        "AWS_EC2_METADATA_DISABLED": "true",
        "TF_CLI_CONFIG_FILE": str(settings),
        "AWS_ENDPOINT_URL": "http://s3.localhost",
        # As the proxy, the node answers for every name, also for ACCOUNT.s3.localhost.
        "HTTP_PROXY": report["nodes"][0]["s3_url"],
        # Nobody answers there, so a request for any other machine fails.
        "HTTPS_PROXY": "http://127.0.0.1:9",
        "NO_PROXY": "127.0.0.1",
    }

    def run(*words):
        done = subprocess.run(
            [program("tofu"), *words, "-no-color"],
            cwd=place,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=STEP_SECONDS,
            check=False,
        )
        assert done.returncode == 0, f"tofu {words[0]}:\n{done.stdout}"

    return run
