"""The AWS provider against a real node: what is applied reads back without a difference.

The example of terraform.md is applied, then `terraform.tf` with more settings, between regions
that are paired.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.nodes.cluster import ROOT, LightCluster
from tests.helpers.programs import INSTALLED, program
from tests.helpers.vault_server import VaultServer

pytestmark = pytest.mark.timeout(1800)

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
ENCRYPTED_BUCKET = """
resource "aws_s3_bucket" "files" { bucket = "files" }
resource "aws_s3_bucket_server_side_encryption_configuration" "files" {
  bucket = aws_s3_bucket.files.id
  rule {
    bucket_key_enabled = true
    apply_server_side_encryption_by_default {
      sse_algorithm     = "aws:kms"
      kms_master_key_id = "ARN"
    }
  }
}
"""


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


def test_clients_use_a_key_of_vault_on_three_nodes(tmp_path):
    with (
        VaultServer() as vault,
        LightCluster(topology="us-east-1:3", settings=vault.settings) as region,
    ):
        first, second, third = region.nodes
        key = {"account": "root", "name": "payroll", "vault_key": "payroll"}
        arn = region.api(first, "POST", "/api/encryption-keys/", key)["arn"]
        provider = configuration("example").partition('resource "')[0]
        (tmp_path / "main.tf").write_text(provider + ENCRYPTED_BUCKET.replace("ARN", arn))
        run = runner(tmp_path, region.report)
        for step in STEPS:
            run(*step)
        (tmp_path / "file").write_bytes(body := os.urandom(9 * 2**20))
        region.s3(first).put_object(Bucket="files", Key="boto3", Body=body)
        upload_by_commands(tmp_path, region.report, second["s3_url"])
        for name in ("boto3", "aws", "rclone"):
            got = region.s3(third).get_object(Bucket="files", Key=name)
            assert got["SSEKMSKeyId"] == arn and got["Body"].read() == body
        region.manage(third["node_id"], "encryption-keys", "test")


def upload_by_commands(place, report, url):
    env = {
        "HOME": str(place),
        "AWS_ACCESS_KEY_ID": report["access_key"],
        "AWS_SECRET_ACCESS_KEY": report["secret_key"],
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_EC2_METADATA_DISABLED": "true",
    }
    commands = {
        Path(sys.executable).with_name("aws"): f"s3 cp file s3://files/aws --endpoint-url {url} "
        "--sse aws:kms --sse-kms-key-id alias/payroll",
        program("rclone"): f"copyto file :s3:files/rclone --s3-endpoint {url} --s3-env-auth "
        "--s3-provider Other --s3-server-side-encryption aws:kms --s3-sse-kms-key-id payroll",
    }
    for name, words in commands.items():
        subprocess.check_output([name, *words.split()], cwd=place, env=env, timeout=STEP_SECONDS)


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
    assert binary, "The AWS provider is missing: `make test-tools` installs it"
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
