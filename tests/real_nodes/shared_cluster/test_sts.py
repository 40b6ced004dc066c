"""Temporary credentials on real nodes, with an OpenID Connect server, aws-cli and mc."""

import json
import os
import subprocess
import sys

import boto3
import pytest
import requests
from botocore.config import Config

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.programs import program
from tests.helpers.servers import python_path
from tests.integration.s3.sample_policies import EVERYTHING, READ, outcome

ROLE = {"RoleArn": "arn:aws:iam::root:role/default", "RoleSessionName": "test"}
AWS = (sys.executable, "-m", "awscli")


def run(*command, **env):
    env = {**os.environ, "PYTHONPATH": python_path(), **env}
    done = subprocess.run(
        command, env=env, capture_output=True, text=True, timeout=180, check=False
    )
    assert done.returncode == 0, done.stderr
    return done.stdout


def client(service, node, given, version=None):
    return boto3.client(
        service,
        region_name="us-east-1",
        endpoint_url=node["s3_url"],
        aws_access_key_id=given.get("AccessKeyId", "unused"),
        aws_secret_access_key=given.get("SecretAccessKey", "unused"),
        aws_session_token=given.get("SessionToken"),
        config=Config(signature_version=version),
    )


@pytest.fixture(scope="module", autouse=True)
def _photos_and_policies(cluster):
    first, second, *_ = cluster.nodes
    cluster.s3(second).create_bucket(Bucket="photos")
    cluster.s3(second).put_object(Bucket="photos", Key="cat", Body=b"meow")
    cluster.api(first, "PUT", "/api/s3-policies/all/", {"policy": EVERYTHING})
    cluster.api(first, "PUT", "/api/s3-policies/read/", {"policy": READ})
    cluster.api(first, "PUT", "/api/s3-groups/staff/", {"attached_policies": ["all"]})
    wait_until(lambda: cluster.api(second, "GET", "/api/s3-groups/")["results"], 60, "the group")


@pytest.fixture
def token_file(provider, tmp_path):
    path = tmp_path / "token"
    path.write_text(provider.tokens("7", groups=["staff"])["id_token"] + "\n")
    return path


def test_sts_credentials_work_on_other_node_without_replication_until_revoked(cluster, token_file):
    first, second, *_ = cluster.nodes
    cluster.steer_lanes(first, "pause")
    exchange = client("sts", first, {}).assume_role_with_web_identity
    given = exchange(**ROLE, WebIdentityToken=token_file.read_text())["Credentials"]
    for version in ("s3", "s3v4"):
        s3 = client("s3", second, given, version)
        form = s3.generate_presigned_post("photos", version)
        sent = requests.post(form["url"], form["fields"], files={"file": b"purr"}, timeout=90)
        assert sent.status_code == 204, sent.text
        url = s3.generate_presigned_url("get_object", {"Bucket": "photos", "Key": version})
        assert requests.get(url, timeout=90).text == "purr"
    assert outcome(s3.list_buckets) == "ok"
    cluster.steer_lanes(first, "resume")

    token = cluster.api(second, "POST", "/api/tokens/", {"name": "test"})["token"]
    command = (sys.executable, "-m", "rs3gw", "--url", second["s3_url"], "sessions")
    assert given["AccessKeyId"] in run(*command, "--find", "oidc:7", RS3GW_TOKEN=token)
    run(*command, "end", "--user", "oidc:7", RS3GW_TOKEN=token)
    assert requests.get(url, timeout=90).status_code == 403
    s3 = client("s3", first, given)
    wait_until(lambda: outcome(s3.list_buckets) == "AccessDenied", 60, "the session ends")


def test_aws_cli_uses_a_token_file_and_profiles(cluster, token_file, tmp_path):
    first, second, *_ = cluster.nodes
    (tmp_path / "config").write_text(
        f"[profile key]\naws_access_key_id = {cluster.report['access_key']}\n"
        f"aws_secret_access_key = {cluster.report['secret_key']}\n"
        "[profile reader]\nsource_profile = key\nrole_arn = arn:aws:iam::root:role/read\n"
    )
    env = {
        "HOME": str(tmp_path),
        "AWS_CONFIG_FILE": str(tmp_path / "config"),
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_DEFAULT_REGION": "us-east-1",
        "AWS_ENDPOINT_URL": first["s3_url"],
        "AWS_ENDPOINT_URL_S3": second["s3_url"],
    }
    web = {"AWS_WEB_IDENTITY_TOKEN_FILE": str(token_file), "AWS_ROLE_ARN": ROLE["RoleArn"]}
    reader = {**env, "AWS_PROFILE": "reader"}

    assert "cat" in run(*AWS, "s3", "ls", "s3://photos", **env, **web)
    assert run(*AWS, "s3", "cp", "s3://photos/cat", "-", **reader) == "meow"
    assert ":assumed-role/read/" in run(*AWS, "sts", "get-caller-identity", **reader)


def test_mc_uploads_in_signed_chunks(cluster, token_file, tmp_path):
    first, second, *_ = cluster.nodes
    # Without this file, mc adds aliases of public servers.
    (tmp_path / "config.json").write_text(json.dumps({"version": "10", "aliases": {}}))
    (tmp_path / "large").write_bytes(body := os.urandom(200_000))

    run(
        *(program("mc"), "--config-dir", tmp_path, "cp", tmp_path / "large", "store/photos/large"),
        MC_UPDATE="off",
        MC_HOST_store=second["s3_url"],
        MC_STS_ENDPOINT_store=first["s3_url"],
        MC_WEB_IDENTITY_TOKEN_FILE_store=str(token_file),
    )

    assert cluster.s3(second).get_object(Bucket="photos", Key="large")["Body"].read() == body


def test_oidc_access_token_adds_claims_only_if_subject_matches_id_token(cluster, provider):
    asked = {
        "Action": "AssumeRoleWithWebIdentity",
        "WebIdentityToken": provider.tokens("8")["id_token"],
    }
    own, other = (provider.tokens(subject, policy="read")["access_token"] for subject in "89")

    for access_token, status in [(None, 403), (other, 400), ("unknown", 400), (own, 200)]:
        query = {**asked, "WebIdentityAccessToken": access_token}
        answer = requests.post(cluster.nodes[0]["s3_url"], params=query, timeout=90)
        assert answer.status_code == status, answer.text
