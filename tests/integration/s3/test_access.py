"""Authorization: accounts, users, anonymous requests, policies and ACLs."""

import json
import os
import subprocess
import sys
import urllib.error
import urllib.request

import boto3
import pytest
from botocore.config import Config
from botocore.exceptions import ClientError

from tests.integration.s3.node_process import ROOT


def code_of(call, **arguments):
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return caught.value.response["Error"]["Code"]


def create_user(node, user_id, *more):
    env = os.environ | {"RS3GW_DATA_DIR": str(node.directory)}
    words = ["--id", user_id, "--display-name", user_id.title(), "--json", *more]
    command = [sys.executable, str(ROOT / "manage.py"), "create_user", *words]
    done = subprocess.run(command, env=env, check=True, capture_output=True, text=True)
    return json.loads(done.stdout)


def client(node, made):
    return boto3.client(
        "s3",
        endpoint_url=node.url,
        aws_access_key_id=made["access_key"],
        aws_secret_access_key=made["secret_key"],
        region_name="us-east-1",
        config=Config(retries={"max_attempts": 1}, s3={"addressing_style": "path"}),
    )


@pytest.fixture(scope="module")
def other(node):
    """Another account."""
    return client(node, create_user(node, "other", "--email", "other@example.com"))


@pytest.fixture(scope="module")
def member(node):
    """A user of the first account, without a policy of its own."""
    return client(
        node, create_user(node, "member", "--email", "m@example.com", "--account", "root")
    )


def anonymous(node, path, method="GET", data=None):
    request = urllib.request.Request(f"{node.url}/{path}", method=method, data=data)
    try:
        with urllib.request.urlopen(request, timeout=10) as answer:
            return answer.status, answer.read()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read()


def allow(bucket, action, principal="*", **more):
    statement = {
        "Effect": "Allow",
        "Principal": principal,
        "Action": action,
        "Resource": [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"],
        **more,
    }
    return {"Version": "2012-10-17", "Statement": [statement]}


def test_accounts_see_only_their_own_buckets(s3, other, bucket):
    other.create_bucket(Bucket="others-own")
    assert [b["Name"] for b in other.list_buckets()["Buckets"]] == ["others-own"]
    assert other.list_buckets()["Owner"] == {"ID": "other", "DisplayName": "Other"}
    assert code_of(other.create_bucket, Bucket=bucket) == "BucketAlreadyExists"
    assert code_of(other.list_objects_v2, Bucket=bucket) == "AccessDenied"
    assert code_of(s3.delete_bucket, Bucket="others-own") == "AccessDenied"
    other.delete_bucket(Bucket="others-own")


def test_anonymous_requests_are_denied_until_acl_allows_them(node, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"text")
    assert anonymous(node, f"{bucket}/k")[0] == 403
    s3.put_object_acl(Bucket=bucket, Key="k", ACL="public-read")
    assert anonymous(node, f"{bucket}/k") == (200, b"text")
    assert anonymous(node, bucket)[0] == 403
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    assert anonymous(node, bucket)[0] == 200
    assert anonymous(node, f"{bucket}/new", "PUT", b"by nobody")[0] == 200
    assert s3.get_object(Bucket=bucket, Key="new")["Body"].read() == b"by nobody"


def test_ignore_public_acls_denies_anonymous_read(node, s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"text", ACL="public-read")
    block = {"IgnorePublicAcls": True}
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=block)
    assert anonymous(node, f"{bucket}/k")[0] == 403


def test_bucket_policy_grants_cross_account_access(s3, other, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"text")
    policy = allow(bucket, "s3:GetObject", {"AWS": "arn:aws:iam::other:root"})
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    assert other.get_object(Bucket=bucket, Key="k")["Body"].read() == b"text"
    assert code_of(other.put_object, Bucket=bucket, Key="k", Body=b"") == "AccessDenied"
    # Whoever may not list is not told what is missing.
    assert code_of(other.get_object, Bucket=bucket, Key="none") == "AccessDenied"
    policy = allow(bucket, ["s3:GetObject", "s3:ListBucket"], {"AWS": "other"})
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    assert code_of(other.get_object, Bucket=bucket, Key="none") == "NoSuchKey"


def test_explicit_deny_applies_to_bucket_owner(s3, bucket):
    s3.put_object(Bucket=bucket, Key="kept", Body=b"")
    policy = allow(bucket, "s3:DeleteObject", Effect="Deny")
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    assert code_of(s3.delete_object, Bucket=bucket, Key="kept") == "AccessDenied"
    named = {"Objects": [{"Key": "kept"}]}
    [error] = s3.delete_objects(Bucket=bucket, Delete=named)["Errors"]
    assert error["Code"] == "AccessDenied"
    s3.delete_bucket_policy(Bucket=bucket)


def test_policy_conditions_match_object_tags(node, s3, bucket):
    s3.put_object(Bucket=bucket, Key="public", Body=b"p", Tagging="security=public")
    s3.put_object(Bucket=bucket, Key="private", Body=b"p", Tagging="security=private")
    condition = {"StringEquals": {"s3:ExistingObjectTag/security": "public"}}
    policy = allow(bucket, "s3:GetObject", Condition=condition)
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    assert anonymous(node, f"{bucket}/public")[0] == 200
    assert anonymous(node, f"{bucket}/private")[0] == 403


def test_policy_conditions_match_source_ip_and_prefix(node, s3, bucket):
    condition = {
        "IpAddress": {"aws:SourceIp": "127.0.0.0/8"},
        "StringLike": {"s3:prefix": "open/*"},
    }
    policy = allow(bucket, "s3:ListBucket", Condition=condition)
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    assert anonymous(node, f"{bucket}?prefix=open/x")[0] == 200
    assert anonymous(node, f"{bucket}?prefix=closed/x")[0] == 403


def test_user_has_access_only_through_policy(s3, member, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"text")
    assert code_of(member.get_object, Bucket=bucket, Key="k") == "AccessDenied"
    assert code_of(member.list_buckets) == "AccessDenied"
    policy = allow(bucket, "s3:*", {"AWS": "arn:aws:iam::root:user/member"})
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    assert member.get_object(Bucket=bucket, Key="k")["Body"].read() == b"text"
    member.put_object(Bucket=bucket, Key="mine", Body=b"")
    listed = s3.list_objects_v2(Bucket=bucket, FetchOwner=True)["Contents"]
    assert {entry["Owner"]["ID"] for entry in listed} == {"root"}


def test_object_is_owned_by_uploading_account(s3, other, bucket):
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    other.put_object(Bucket=bucket, Key="k", Body=b"theirs")
    assert code_of(s3.get_object, Bucket=bucket, Key="k") == "AccessDenied"
    other.put_object(Bucket=bucket, Key="k", Body=b"ours", ACL="bucket-owner-full-control")
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"ours"


def test_copy_requires_read_permission_on_source(s3, other, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"text")
    other.create_bucket(Bucket="copies")
    source = {"Bucket": bucket, "Key": "k"}
    assert code_of(other.copy_object, Bucket="copies", Key="k", CopySource=source) == "AccessDenied"
    s3.put_object_acl(Bucket=bucket, Key="k", ACL="public-read")
    other.copy_object(Bucket="copies", Key="k", CopySource=source)
    other.delete_object(Bucket="copies", Key="k")
    other.delete_bucket(Bucket="copies")


def test_wrong_expected_bucket_owner_is_denied(s3, bucket):
    assert code_of(s3.list_objects_v2, Bucket=bucket, ExpectedBucketOwner="who") == "AccessDenied"
    s3.list_objects_v2(Bucket=bucket, ExpectedBucketOwner="root")


def test_acl_grants_accept_account_id_and_email(s3, other, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"text", GrantRead="emailaddress=other@example.com")
    assert other.get_object(Bucket=bucket, Key="k")["Body"].read() == b"text"
    grants = s3.get_object_acl(Bucket=bucket, Key="k")["Grants"]
    assert [g["Grantee"].get("DisplayName") for g in grants] == ["Other"]
    assert code_of(s3.put_object, Bucket=bucket, Key="k", GrantRead="id=nobody") == (
        "InvalidArgument"
    )


def test_missing_key_returns_404_only_under_listable_prefix(s3, other, bucket):
    condition = {"StringLike": {"s3:prefix": "open/*"}}
    policy = allow(bucket, "s3:ListBucket", Condition=condition)
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    assert code_of(other.head_object, Bucket=bucket, Key="open/none") == "404"
    assert code_of(other.head_object, Bucket=bucket, Key="closed/none") == "403"
    s3.put_object(Bucket=bucket, Key="open/k", Body=b"")
    assert code_of(other.head_object, Bucket=bucket, Key="open/k") == "403"


def test_put_permission_allows_only_acl_grant_to_bucket_owner(s3, other, bucket):
    full_control = {"GrantFullControl": "id=root"}
    condition = {"StringEquals": {"s3:x-amz-grant-full-control": "id=root"}}
    policy = allow(bucket, "s3:PutObject", Condition=condition)
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(policy))
    put = {"Bucket": bucket, "Key": "k", "Body": b"ours"}
    assert code_of(other.put_object, **put) == "AccessDenied"
    other.put_object(**put, **full_control)
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"ours"
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(allow(bucket, "s3:PutObject")))
    for more in ({"ACL": "public-read"}, {"Tagging": "a=b"}):
        assert code_of(other.put_object, Bucket=bucket, Key="new", **more) == "AccessDenied"


def test_write_acl_allows_put_with_acl_and_tags(s3, other, bucket):
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    other.put_object(Bucket=bucket, Key="k", Body=b"", ACL="public-read", Tagging="a=b")
    assert other.get_object_tagging(Bucket=bucket, Key="k")["TagSet"]
    denied = allow(bucket, "s3:PutObjectTagging", Effect="Deny")
    s3.put_bucket_policy(Bucket=bucket, Policy=json.dumps(denied))
    refused = code_of(other.put_object, Bucket=bucket, Key="k", Body=b"", Tagging="a=b")
    assert refused == "AccessDenied"


def test_missing_or_duplicate_acl_is_refused(s3, bucket):
    assert code_of(s3.put_bucket_acl, Bucket=bucket) == "MissingSecurityHeader"
    both = {"ACL": "private", "AccessControlPolicy": s3.get_bucket_acl(Bucket=bucket)}
    both["AccessControlPolicy"].pop("ResponseMetadata")
    assert code_of(s3.put_bucket_acl, Bucket=bucket, **both) == "UnexpectedContent"
