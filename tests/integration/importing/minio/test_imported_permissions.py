"""The same keys send the same requests to a real MinIO and to the node that has imported it."""

import pytest
from botocore import UNSIGNED
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from rs3gw.s3.accounts import access_keys
from tests.faults.crash.client import SECRET_KEY
from tests.integration.s3.in_process import client_of_views, client_with


def statement(effect, actions, resource="*", **more):
    named = [f"s3:{action}" for action in actions.split()]
    return {"Effect": effect, "Action": named, "Resource": [f"arn:aws:s3:::{resource}"], **more}


def document(statements):
    return {"Version": "2012-10-17", "Statement": statements}


def when(operator, key, *values):
    return {"Condition": {operator: {key: list(values)}}}


def allow(actions, resource="*", **more):
    return [statement("Allow", actions, resource, **more)]


def deny(actions, resource="*", **more):
    return [ALL, statement("Deny", actions, resource, **more)]


ALL = statement("Allow", "*")
LIST = "ListBucket ListBucketVersions"
PAST = "2020-01-01T00:00:00Z"
SSE = "s3:x-amz-server-side-encryption"
# These must decide every request as MinIO does, and get no note.
EXACT = {
    "all": [ALL],
    "home": allow("*", "data/${aws:username}/*"),
    "inside": allow("ListBucket GetObject PutObject DeleteObject", "data/*"),
    "bucket-only": allow("*", "data"),
    "one-key": allow("PutObject GetObject", "data/home"),
    "suffix": allow("*", "*ta"),
    "suffix-objects": allow("*", "*ta/*"),
    "no-suffix": deny("*", "*a"),
    "no-slash": deny("*", "data?"),
    "no-key": deny("PutObject", "data/home"),
    "no-read": deny("GetObject GetObjectTagging DeleteObject", "data/*"),
    "no-bucket": deny("*", "data/*"),
    "no-folder": deny("*", "data/home/*"),
    "no-purge": deny("DeleteObjectVersion"),
    "no-versions": deny("GetObjectVersion"),
    "no-policy": deny("GetBucketPolicy", "data/*"),
    "versions": allow("GetObjectVersion DeleteObjectVersion ListBucketVersions"),
    "version-star": allow("GetObjectVersion*"),
    "creates": allow("CreateBucket"),
    "reads": allow("Get* List*"),
    "copies": allow("GetObject")
    + allow("PutObject", **when("StringLike", "s3:x-amz-copy-source", "data/other*")),
    "by-name": allow("*", **when("StringEquals", "aws:username", "by-name")),
    "by-case": allow("GetObject", **when("StringEqualsIgnoreCase", "aws:userid", "BY-CASE")),
    "by-date": allow("GetObject", **when("DateGreaterThan", "aws:CurrentTime", PAST)),
    "by-epoch": allow("GetObject", **when("DateGreaterThan", "aws:EpochTime", PAST)),
    "by-claim": allow("GetObject", **when("ForAllValues:StringNotEquals", "jwt:sub", "x")),
}  # fmt: skip
CONDITIONS = [
    *(
        (f"{qualifier}String{operator}", "s3:prefix", value)
        for qualifier in ("", "ForAnyValue:", "ForAllValues:")
        for operator, value in (("Like", "home/*"), ("NotLike", "home/*"), ("NotEquals", "home/a"))
    ),
    ("StringEquals", "s3:prefix", ""),
    ("BinaryEquals", "s3:prefix", "aG9tZS9h"),
    ("Null", "s3:prefix", True),
    ("StringEquals", "s3:delimiter", "/"),
    ("NumericNotEquals", "s3:max-keys", 5),
    ("NumericGreaterThanIfExists", "s3:max-keys", 3),
    ("ForAllValues:NumericLessThan", "s3:max-keys", 5),
    ("Null", "aws:Referer", True),
    ("Null", "aws:Referer", False),
    ("StringLike", "aws:Referer", "*"),
    ("StringEquals", "aws:Referer", ""),
    ("StringNotEquals", "aws:Referer", ""),
    ("ForAllValues:StringLike", "aws:Referer", "https://*"),
    ("ForAllValues:StringNotLike", "aws:Referer", "https://*"),
]
# An Allow and a Deny for each condition; only listings are compared for them.
ON_LISTINGS = {
    f"{make.__name__}-{number}": make(LIST, **when(*condition))
    for number, condition in enumerate(CONDITIONS)
    for make in (allow, deny)
}
# For each of these, words of the note that names its differences.
NOTED = {
    "by-group": ("aws:groups", deny("GetObject", **when("StringEquals", "aws:groups", "team"))),
    "by-version": ("s3:versionid", allow("GetObject", **when("StringEquals", "s3:versionid", ""))),
    "by-address": ("PROXIES", allow("*", **when("IpAddress", "aws:SourceIp", "127.0.0.0/8"))),
    "by-tag": ("stored", allow("GetObject", **when("StringEquals", "s3:ExistingObjectTag/A", "b"))),
    "encrypted": ("multipart", deny("PutObject", **when("Null", SSE, True))),
    "no-list": ("listings of versions", deny("ListBucket")),
    "no-version-list": ("listings of versions", deny("ListBucketVersions")),
    "no-version-tags": ("MinIO ignores", deny("GetObjectVersionTagging")),
    "by-tls": ("proxy", deny("*", **when("Bool", "aws:SecureTransport", "false"))),
    "listens": ("no equivalent", allow("ListenBucketNotification")),
}
POLICIES = EXACT | ON_LISTINGS | {name: statements for name, (_, statements) in NOTED.items()}
OTHERS = ("ann@example.com", "member", "disabled", "former", "also-former")
SERVICE_ACCOUNTS = {
    "inherits": ("home", None),
    "wants-more": ("home", [ALL]),
    "narrowed": ("member", allow("GetObject", "data/home/*")),
    "of-root": ("minio-root", allow("ListBucket")),
    "by-root-name": ("minio-root", deny("*", **when("StringLike", "aws:username", "minio-*"))),
    "admin-only": ("minio-root", [{"Effect": "Allow", "Action": ["admin:ServerInfo"]}]),
    "of-disabled": ("disabled", None),
    "switched-off": ("member", None),
}
EMPTY_POLICIES = {"with-null": None, "with-braces": {}, "with-no-statement": document([])}
BUCKET, UNKNOWN = {"Bucket": "data"}, "00000000-0000-4000-8000-000000000001"
HOME, SCRATCH = BUCKET | {"Key": "home/a"}, BUCKET | {"Key": "home/scratch"}
LISTINGS = {
    "list": ("list_objects_v2", BUCKET),
    "list one": ("list_objects_v2", BUCKET | {"MaxKeys": 1, "Prefix": "", "Delimiter": "/"}),
    "list folder": ("list_objects_v2", BUCKET | {"Prefix": "home/a", "Referer": "https://a.test"}),
    "list versions": ("list_object_versions", BUCKET | {"Prefix": "other", "MaxKeys": 5}),
}
# Requests that need other actions here, and words of the account's note about them.
GENERAL = {
    "buckets": "s3:ListAllMyBuckets",
    "get missing": "missing key",
    "put with tags": "upload with tags",
    "bypass": "bypass governance",
    "get acl": "ACLs",
    "put public": "ACLs",
}


def all_requests(version_id):
    version = HOME | {"VersionId": version_id}
    return LISTINGS | {
        "get": ("get_object", HOME),
        "get by proxy": ("head_object", HOME | {"X-Forwarded-For": "203.0.113.7"}),
        "get other": ("head_object", BUCKET | {"Key": "other"}),
        "get version": ("get_object", version),
        "get missing": ("get_object", BUCKET | {"Key": "home/missing"}),
        "attributes": ("get_object_attributes", HOME | {"ObjectAttributes": ["ETag"]}),
        "tags of version": ("get_object_tagging", version),
        "get acl": ("get_object_acl", HOME),
        "put": ("put_object", SCRATCH | {"ACL": "private"}),
        "put folder": ("put_object", BUCKET | {"Key": "home/"}),
        "put public": ("put_object", SCRATCH | {"ACL": "public-read"}),
        "put with tags": ("put_object", SCRATCH | {"Tagging": "a=b"}),
        "copy": ("copy_object", SCRATCH | {"CopySource": "data/other"}),
        "delete": ("delete_object", SCRATCH),
        "purge": ("delete_object", SCRATCH | {"VersionId": UNKNOWN}),
        "purge many": (
            "delete_objects",
            BUCKET | {"Delete": {"Objects": [{"Key": "home/scratch", "VersionId": UNKNOWN}]}},
        ),
        "bypass": ("delete_object", SCRATCH | {"BypassGovernanceRetention": True}),
        "uploads": ("list_multipart_uploads", BUCKET),
        "head bucket": ("head_bucket", BUCKET),
        "policy": ("get_bucket_policy", BUCKET),
        "logging": ("get_bucket_logging", BUCKET),
        "locked bucket": ("create_bucket", BUCKET | {"ObjectLockEnabledForBucket": True}),
        "buckets": ("list_buckets", {}),
    }


class Caller:
    """One client that signs with any key, because a client for each key takes too long."""

    def __init__(self, s3):
        self.s3, self.key, self.headers = s3, "", {}
        s3.meta.events.register_first("choose-signer", lambda **_: None if self.key else UNSIGNED)
        s3.meta.events.register("before-sign", self._prepare)

    def _prepare(self, request, **_):
        credentials = Credentials(self.key, SECRET_KEY)
        request.context.setdefault("signing", {})["request_credentials"] = credentials
        for name, value in self.headers.items():
            request.headers[name] = value

    def allowed(self, key, requests):
        self.key = key
        return {name for name, request in requests.items() if self._is_allowed(*request)}

    def _is_allowed(self, operation, given):
        self.headers = {name: given[name] for name in given.keys() & {"Referer", "X-Forwarded-For"}}
        arguments = {name: given[name] for name in given.keys() - self.headers.keys()}
        try:
            response = getattr(self.s3, operation)(**arguments)
        except ClientError as error:
            # MinIO closes the connection after some refusals, without saying so.
            self.s3.close()
            return error.response["ResponseMetadata"]["HTTPStatusCode"] in (404, 409)
        if "Body" in response:
            response["Body"].read()
        return not response.get("Errors")


def set_up_identities(minio):
    mc = minio.mc

    minio.import_iam(
        policies={name: document(statements) for name, statements in POLICIES.items()},
        users={
            name: {"secretKey": SECRET_KEY, "status": "enabled"} for name in (*POLICIES, *OTHERS)
        },
        user_mappings={name: {"version": 1, "policy": name} for name in POLICIES},
        svcaccts={
            name: {"parent": "inside", "accessKey": name, "secretKey": SECRET_KEY, "status": "on"}
            | {"claims": {}, "sessionPolicy": policy}
            for name, policy in EMPTY_POLICIES.items()
        },
    )
    for group, members in (("team", "member disabled by-group"), ("off", "former also-former")):
        mc(f"admin group add old {group} {members}")
        mc(f"admin policy attach old readwrite --group {group}")
    for name in ("ann@example.com", "also-former"):
        mc(f"admin policy attach old readonly --user {name}")
    for name, (parent, limit) in SERVICE_ACCOUNTS.items():
        more = f"--policy {minio.policy_file(*limit)}" if limit else "--expiry-duration 24h"
        keys = f"--access-key {name} --secret-key {SECRET_KEY}"
        mc(f"admin accesskey create old {parent} {keys} {more}")
    mc("admin group disable old off")
    mc("admin user disable old disabled")
    mc("admin user svcacct disable old switched-off")
    everybody = {"Principal": "*"}
    public = minio.policy_file(
        *allow("GetObject", "data/*", **everybody),
        *allow("PutObject", "data/*", **everybody, **when("StringLike", "aws:userid", "?*")),
        *allow("ListBucket", "data", **everybody, **when("StringLike", "aws:Referer", "*")),
        statement("Deny", "GetObject", "data/home/*", **everybody),
        *allow("*", "data/*", Principal={"AWS": ["arn:aws:iam:::user/former"]}),
    )
    minio.s3.put_bucket_policy(Bucket="data", Policy=(minio.directory / public).read_text())


def test_access_decisions_match_minio_or_dry_run_reports_difference(move, minio):
    move.bucket, move.path = "data", "old/data"
    move.mc("mb --with-versioning old/data")
    move.put("other")
    requests = all_requests(move.put("home/a", Tagging="a=b"))
    set_up_identities(minio)
    client_of_views().create_bucket(Bucket="ours")
    plan = move.start(is_dry_run=True)
    move.start()
    move.finish()

    old, new = Caller(minio.client("any")), Caller(client_with("any", SECRET_KEY))
    here, differing, general = {}, {}, set()
    for key in (*POLICIES, *OTHERS, *SERVICE_ACCOUNTS, *EMPTY_POLICIES, ""):
        asked = LISTINGS if key in ON_LISTINGS else requests
        there, here[key] = old.allowed(key, asked), new.allowed(key, asked)
        general |= (there ^ here[key]) & GENERAL.keys()
        if names := (there ^ here[key]) - GENERAL.keys():
            differing[key] = {name: name in here[key] for name in names}

    assert {key: names for key, names in differing.items() if key not in NOTED} == {}
    assert {name for name in POLICIES if plan[f"policy {name}"].notes} == NOTED.keys()
    for name, (words, _) in NOTED.items():
        assert words in " ".join(plan[f"policy {name}"].notes)
    assert general == GENERAL.keys()
    for words in GENERAL.values():
        assert words in " ".join(plan["account minio"].notes)
    assert here["all"] >= requests.keys() - {"put public"}
    assert here["with-braces"] == here["inside"]
    assert here["narrowed"] == {"get", "get by proxy", "get version"}
    assert access_keys.find_key("inherits").ends_at and not access_keys.find_key("narrowed").ends_at
    with pytest.raises(ClientError, match="AccessDenied"):
        client_with("member", SECRET_KEY).list_objects_v2(Bucket="ours")
    assert {item.result for item in move.start().values()} == {"exists"}
