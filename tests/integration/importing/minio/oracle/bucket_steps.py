"""Random changes of the settings of buckets. Each function takes a `Session`."""

import json

from tests.integration.importing.minio.oracle import drawn_values
from tests.integration.importing.minio.oracle.identity_steps import draw_statement
from tests.integration.importing.minio.oracle.minio_session import (
    BUCKETS,
    CHANGING,
    LOCKED,
    VERSIONED,
)
from tests.integration.importing.minio.oracle.object_steps import tagging_document

CANNED_ACTIONS = {"s3:GetObject", "s3:PutObject", "s3:DeleteObject", "s3:ListBucket"}


def create_buckets(session):
    for bucket in BUCKETS:
        headers = {"x-amz-bucket-object-lock-enabled": "true"} if bucket == LOCKED else {}
        assert session.send("PUT", bucket, headers=headers).is_ok
    _set_versioning(session, VERSIONED, "Enabled")


def change_versioning(session):
    _set_versioning(session, CHANGING, session.rng.choice(["Enabled", "Enabled", "Suspended"]))


def _set_versioning(session, bucket, status):
    document = f"<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>"
    session.put_document(bucket, "", {"versioning": ""}, document)


def change_default_encryption(session):
    algorithms = [
        "<SSEAlgorithm>AES256</SSEAlgorithm>",
        "<SSEAlgorithm>aws:kms</SSEAlgorithm><KMSMasterKeyID>key</KMSMasterKeyID>",
    ]
    document = (
        "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault>"
        f"{session.rng.choice(algorithms)}"
        "</ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
    )
    _set_or_delete(session, "encryption", document)


def change_default_retention(session):
    mode, _ = drawn_values.draw_retention(session.rng)
    period = session.rng.choice(["<Days>30</Days>", "<Years>2</Years>"])
    rule = f"<Rule><DefaultRetention><Mode>{mode}</Mode>{period}</DefaultRetention></Rule>"
    document = (
        "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>"
        f"{rule * (session.rng.random() < 0.7)}</ObjectLockConfiguration>"
    )
    session.put_document(LOCKED, "", {"object-lock": ""}, document)


def change_bucket_tags(session):
    _set_or_delete(session, "tagging", tagging_document(drawn_values.draw_tags(session.rng)))


def change_lifecycle(session):
    rng = session.rng
    days = rng.randint(300, 900)
    action = rng.choice(
        [
            f"<Expiration><Days>{days}</Days></Expiration>",
            f"<NoncurrentVersionExpiration><NoncurrentDays>{days}</NoncurrentDays>"
            "</NoncurrentVersionExpiration>",
        ]
    )
    scope = rng.choice(["<Prefix>home/</Prefix>", "<Tag><Key>a</Key><Value>b</Value></Tag>"])
    status = rng.choice(["Enabled", "Disabled"])
    rule = f"<Rule><ID>old</ID><Status>{status}</Status><Filter>{scope}</Filter>{action}</Rule>"
    document = f"<LifecycleConfiguration>{rule}</LifecycleConfiguration>"
    _set_or_delete(session, "lifecycle", document)


def change_bucket_policy(session):
    """Let anonymous clients in, by one of the policies of `mc` or by a drawn one."""
    rng, bucket = session.rng, session.rng.choice(BUCKETS)
    session.send("DELETE", bucket, query={"policy": ""})
    session.canned_policies.discard(bucket)
    if rng.random() < 0.4:
        kind, prefix = rng.choice(["download", "upload", "public"]), rng.choice(["", "/public"])
        session.mc((bucket, ""), f"anonymous set {kind} old/{bucket}{prefix}")
        session.canned_policies.add(bucket)
    else:
        effects = ["Allow", *rng.choices(["Allow", "Deny"], k=rng.randint(0, 2))]
        statements = [draw_statement(rng, one, [bucket]) | {"Principal": "*"} for one in effects]
        document = json.dumps({"Version": "2012-10-17", "Statement": statements})
        is_set = session.put_document(bucket, "", {"policy": ""}, document).is_ok
        if is_set and all(map(_is_like_a_canned_one, statements)):
            session.canned_policies.add(bucket)


def _is_like_a_canned_one(statement):
    is_plain_allow = statement["Effect"] == "Allow" and "${" not in str(statement["Resource"])
    return is_plain_allow and set(statement["Action"]) <= CANNED_ACTIONS


def _set_or_delete(session, setting, document):
    bucket = session.rng.choice(BUCKETS)
    if session.rng.random() < 0.2:
        session.send("DELETE", bucket, query={setting: ""})
    else:
        session.put_document(bucket, "", {setting: ""}, document)
