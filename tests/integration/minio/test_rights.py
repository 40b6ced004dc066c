"""The same keys send the same requests to a real MinIO and to the node that has imported it."""

import pytest
from botocore import UNSIGNED
from botocore.exceptions import ClientError

from rs3gw.s3.accounts import access_keys
from tests.crash.client import SECRET_KEY
from tests.integration.s3.in_process import client_of_views, client_with


def statement(effect, actions, resource="*", **more):
    named = [f"s3:{action}" for action in actions.split()]
    return {"Effect": effect, "Action": named, "Resource": [f"arn:aws:s3:::{resource}"], **more}


ALL = statement("Allow", "*")
IN_GROUP = {"ForAnyValue:StringEquals": {"aws:groups": ["team"]}}
POLICIES = {
    "home": [statement("Allow", "*", "data/${aws:username}/*")],
    "inside": [statement("Allow", "ListBucket GetObject PutObject DeleteObject", "data/*")],
    "no-read": [ALL, statement("Deny", "GetObject GetObjectTagging DeleteObject", "data/*")],
    "no-bucket": [ALL, statement("Deny", "*", "data/*")],
    "no-folder": [ALL, statement("Deny", "*", "data/home/*")],
    "no-purge": [ALL, statement("Deny", "DeleteObjectVersion")],
    "versions": [statement("Allow", "GetObjectVersion DeleteObjectVersion ListBucketVersions")],
    "prefix": [
        statement("Allow", "ListBucket", "data", Condition={"StringLike": {"s3:prefix": "home/*"}})
    ],
    "suffix": [statement("Allow", "*", "*ta")],
    "by-group": [ALL, statement("Deny", "GetObject", Condition=IN_GROUP)],
}
OTHERS = ("ann@example.com", "member", "disabled", "former", "also-former")
SERVICE_ACCOUNTS = {
    "inherits": ("home", None),
    "wants-more": ("home", ALL),
    "narrowed": ("member", statement("Allow", "GetObject", "data/home/*")),
    "of-root": ("minio-root", statement("Allow", "ListBucket")),
    "admin-only": ("minio-root", {"Effect": "Allow", "Action": ["admin:ServerInfo"]}),
    "of-disabled": ("disabled", None),
    "switched-off": ("member", None),
}


def allowed(s3, version_id):
    bucket, unknown = {"Bucket": "data"}, "00000000-0000-4000-8000-000000000001"
    home, scratch = bucket | {"Key": "home/a"}, bucket | {"Key": "home/scratch"}
    requests = {
        "get": (s3.get_object, home),
        "get other": (s3.get_object, bucket | {"Key": "other"}),
        "get version": (s3.get_object, home | {"VersionId": version_id}),
        "tags of version": (s3.get_object_tagging, home | {"VersionId": version_id}),
        "put": (s3.put_object, scratch | {"ACL": "private"}),
        "delete": (s3.delete_object, scratch),
        "purge": (s3.delete_object, scratch | {"VersionId": unknown}),
        "publish": (s3.put_object_acl, home | {"ACL": "public-read"}),
        "list": (s3.list_objects_v2, bucket | {"MaxKeys": 1}),
        "list folder": (s3.list_objects_v2, bucket | {"Prefix": "home/a"}),
        "list versions": (s3.list_object_versions, bucket | {"MaxKeys": 1}),
        "policy": (s3.get_bucket_policy, bucket),
    }
    found = set()
    for name, (call, arguments) in requests.items():
        try:
            answer = call(**arguments)
        except ClientError as error:
            if error.response["ResponseMetadata"]["HTTPStatusCode"] not in (403, 501):
                raise
        else:
            found.add(name)
            if "Body" in answer:
                answer["Body"].read()
        # MinIO closes the connection after some refusals, without saying so.
        s3.close()
    return found


def set_up_identities(minio):
    mc = minio.mc
    for name in (*POLICIES, *OTHERS):
        mc(f"admin user add old {name} {SECRET_KEY}")
    for name, statements in POLICIES.items():
        mc(f"admin policy create old {name} {minio.policy_file(*statements)}")
        mc(f"admin policy attach old {name} --user {name}")
    for group, members in (("team", "member disabled by-group"), ("off", "former also-former")):
        mc(f"admin group add old {group} {members}")
        mc(f"admin policy attach old readwrite --group {group}")
    for name in ("ann@example.com", "also-former"):
        mc(f"admin policy attach old readonly --user {name}")
    for name, (parent, limit) in SERVICE_ACCOUNTS.items():
        more = f"--policy {minio.policy_file(limit)}" if limit else "--expiry-duration 24h"
        keys = f"--access-key {name} --secret-key {SECRET_KEY}"
        mc(f"admin accesskey create old {parent} {keys} {more}")
    mc("admin group disable old off")
    mc("admin user disable old disabled")
    mc("admin user svcacct disable old switched-off")
    public = minio.policy_file(
        statement("Allow", "GetObject", "data/*", Principal="*"),
        statement("Deny", "GetObject", "data/home/*", Principal="*"),
        statement("Allow", "*", "data/*", Principal={"AWS": ["arn:aws:iam:::user/former"]}),
    )
    mc(f"anonymous set-json {public} old/data")


def test_every_key_may_do_here_what_it_could_in_minio(move, minio):
    move.bucket, move.path = "data", "old/data"
    move.mc("mb --with-versioning old/data")
    move.put("other")
    version_id = move.put("home/a")
    set_up_identities(minio)
    client_of_views().create_bucket(Bucket="ours")
    items = move.start()
    move.finish()

    there, here = {}, {}
    for key in (*POLICIES, *OTHERS, *SERVICE_ACCOUNTS, "anonymous"):
        for found, s3 in ((there, minio.client(key)), (here, client_with(key, SECRET_KEY))):
            if key == "anonymous":
                s3.meta.events.register_first("choose-signer", lambda **_: UNSIGNED)
            found[key] = allowed(s3, version_id)

    gained = {key: here[key] - there[key] for key in here if here[key] - there[key]}
    lost = {key: there[key] - here[key] for key in here if there[key] - here[key]}
    assert gained == {}
    # Its Deny has a condition that does not exist here, as the report says.
    assert set(lost) <= {"by-group"}
    assert (here["anonymous"], here["narrowed"]) == ({"get other"}, {"get", "get version"})
    assert "aws:groups" in items["policy by-group"].notes[0]
    assert access_keys.find_key("inherits").ends_at and not access_keys.find_key("narrowed").ends_at
    with pytest.raises(ClientError, match="AccessDenied"):
        client_with("member", SECRET_KEY).list_objects_v2(Bucket="ours")
    assert {item.result for item in move.start().values()} == {"exists"}
