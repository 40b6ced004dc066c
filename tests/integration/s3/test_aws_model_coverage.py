"""Every operation in Amazon's S3 model is either implemented or refused."""

import copy
from datetime import UTC, datetime, timedelta

import pytest
from botocore import xform_name
from botocore.exceptions import ClientError
from botocore.model import ListShape, StructureShape

from replication.log.sending.worker_wakeup import WorkerNotifier
from rs3gw.common import identity
from rs3gw.s3.core import control_routing, operation_routing
from rs3gw.s3.operations import OPERATIONS
from rs3gw.storage import clock_shards
from tests.integration.s3.in_process import client_of_views
from tests.tools import s3_model

MODEL = s3_model.model()
ANSWERS = {name: answer for name, (answer, _) in s3_model.operations().items()}
REFUSED = [name for name in MODEL.operation_names if ANSWERS.get(name) == "no"]
SERVED = [name for name in MODEL.operation_names if ANSWERS.get(name, "no") != "no"]
MEMBERS = [item for name in SERVED for item in s3_model.walk(name, [])]
REASONS = frozenset(
    {"InvalidArgument", "InvalidObjectState", "InvalidRequest", "MalformedXML", "NotImplemented"}
)
READS = operation_routing.READS
BODY = b"line1\n"
WHERE = {"Bucket": "asked", "Key": "k"}
RULE = {
    "ID": "all",
    "Priority": 1,
    "Filter": {"Prefix": ""},
    "Status": "Enabled",
    "Destination": {"Bucket": "arn:aws:s3:eu-west-1::copies"},
    "DeleteMarkerReplication": {"Status": "Enabled"},
}
# Requests that are sound without the member that is refused.
SOUND = {
    "AbortMultipartUpload": {},
    "CopyObject": {"CopySource": "asked/k", "Key": "copy"},
    "CreateBucket": {"Bucket": "another"},
    "CreateMultipartUpload": {},
    "PutBucketEncryption": {
        "ServerSideEncryptionConfiguration": {
            "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]
        }
    },
    "PutBucketLogging": {
        "BucketLoggingStatus": {"LoggingEnabled": {"TargetBucket": "asked", "TargetPrefix": ""}}
    },
    "PutBucketNotification": {"NotificationConfiguration": {}},
    "PutBucketNotificationConfiguration": {"NotificationConfiguration": {}},
    "PutBucketReplication": {"ReplicationConfiguration": {"Role": "", "Rules": [RULE]}},
    "PutBucketRequestPayment": {"RequestPaymentConfiguration": {"Payer": "BucketOwner"}},
    "PutBucketVersioning": {"VersioningConfiguration": {"Status": "Enabled"}},
    "PutObject": {"Key": "new", "Body": BODY},
    "PutObjectLockConfiguration": {
        "ObjectLockConfiguration": {
            "ObjectLockEnabled": "Enabled",
            "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}},
        }
    },
    "RestoreObject": {},
    "PutObjectRetention": {
        "Retention": {"Mode": "GOVERNANCE", "RetainUntilDate": datetime.now(UTC) + timedelta(1)}
    },
}

# No region is there to replicate to, and nothing to bring back.
NEVER_SOUND = frozenset({"PutBucketReplication", "RestoreObject"})


@pytest.fixture
def s3(db, monkeypatch):
    # There is no worker to ring for, and the bell's thread would keep a connection.
    monkeypatch.setattr(WorkerNotifier, "notify", lambda *_, **__: None)
    identity.ensure()
    clock_shards.init_clock()
    client = client_of_views()
    client.create_bucket(Bucket="asked", ObjectLockEnabledForBucket=True)
    client.put_object(**WHERE, Body=BODY, Metadata={"a": "b"})
    yield client
    found = client.get_object(**WHERE)
    assert (found["Body"].read(), found["Metadata"]) == (BODY, {"a": "b"})


def sample(shape):
    """Return the minimal value that a client would send for a shape."""
    if isinstance(shape, StructureShape):
        names = shape.required_members or (list(shape.members)[:1] if shape.is_tagged_union else [])
        return {name: sample(shape.members[name]) for name in names}
    if isinstance(shape, ListShape):
        return [sample(shape.member)]
    values = {"integer": 1, "long": 1, "boolean": True, "timestamp": 0, "blob": b"x"}
    if shape.type_name == "string":
        return shape.enum[0] if shape.enum else "x" * shape.metadata.get("min", 1)
    return values[shape.type_name]


def call_operation(s3, operation, arguments):
    shape = MODEL.operation_model(operation).input_shape
    known = {name: value for name, value in WHERE.items() if shape and name in shape.members}
    return getattr(s3, xform_name(operation))(**known | arguments)


def test_every_operation_and_member_of_aws_model_is_classified():
    unknown = sorted(set(MODEL.operation_names) - set(ANSWERS))
    for name in SERVED:
        list(s3_model.walk(name, unknown))
    assert unknown == [], "say in tests/tools/s3_model.py what becomes of these"


def test_operations_classified_as_served_are_implemented():
    older = {"Lifecycle": "LifecycleConfiguration", "Notification": "NotificationConfiguration"}
    names = {
        f"{name}Configuration" if name[3:].removeprefix("Bucket") in older else name
        for name in SERVED
    }
    assert names - {"ListObjectsV2"} == set(OPERATIONS) - {
        "PostObject",
        *control_routing.OPERATIONS.values(),
    }


@pytest.mark.parametrize("operation", REFUSED)
def test_unsupported_operations_are_refused(s3, operation):
    shape = MODEL.operation_model(operation).input_shape
    arguments = {name: value for name, value in sample(shape).items() if name not in WHERE}
    with pytest.raises(ClientError) as caught:
        call_operation(s3, operation, arguments)
    answer = caught.value.response
    if operation in ("ListDirectoryBuckets", "WriteGetObjectResponse"):
        # They are signed for other services.
        assert answer["Error"]["Code"] == "AuthorizationHeaderMalformed"
    else:
        assert answer["ResponseMetadata"]["HTTPStatusCode"] == 501


@pytest.mark.parametrize("member", MEMBERS, ids=lambda item: f"{item.operation}-{item}")
def test_unsupported_request_parameters_are_refused(s3, member):
    arguments = copy.deepcopy(SOUND[member.operation])
    if member.operation == "AbortMultipartUpload":
        arguments["UploadId"] = s3.create_multipart_upload(**WHERE)["UploadId"]
    place, shape = arguments, MODEL.operation_model(member.operation).input_shape
    for name in member.path[:-1]:
        shape = shape.members[name]
        place = place.setdefault(name, [{}] if isinstance(shape, ListShape) else {})
        if isinstance(shape, ListShape):
            place, shape = place[0], shape.member
    last = shape.members[member.path[-1]]
    value = [member.value] if isinstance(last, ListShape) and member.value else member.value
    place[member.path[-1]] = value or sample(last)
    with pytest.raises(ClientError) as caught:
        call_operation(s3, member.operation, arguments)
    assert caught.value.response["Error"]["Code"] in REASONS


@pytest.mark.parametrize("operation", sorted(set(SOUND) - NEVER_SOUND))
def test_requests_succeed_without_unsupported_parameters(s3, operation):
    arguments = dict(SOUND[operation])
    if operation == "AbortMultipartUpload":
        arguments["UploadId"] = s3.create_multipart_upload(**WHERE)["UploadId"]
    call_operation(s3, operation, arguments)


def test_writes_accepting_version_id_match_aws_model():
    shapes = {name: MODEL.operation_model(name) for name in SERVED}
    writes = {name: found for name, found in shapes.items() if found.http["method"] not in READS}
    known = {name for name, found in writes.items() if "VersionId" in found.input_shape.members}
    assert known == operation_routing.VERSIONED_WRITES


ABOUT = {
    "CacheControl": "no-store",
    "ContentDisposition": "inline",
    "ContentEncoding": "deflate, gzip",
    "ContentLanguage": "sv",
    "ContentType": "text/plain",
    "Expires": datetime(2036, 1, 1, tzinfo=UTC),
    "Metadata": {"place": "sea"},
    "ObjectLockLegalHoldStatus": "ON",
    "ObjectLockMode": "GOVERNANCE",
    "ObjectLockRetainUntilDate": datetime(2036, 1, 1, tzinfo=UTC),
    "ServerSideEncryption": "AES256",
    "StorageClass": "STANDARD_IA",
    "WebsiteRedirectLocation": "/there",
}


def upload_in_parts(s3, **arguments):
    names = {"Bucket": "asked", "Key": arguments["Key"]}
    names["UploadId"] = s3.create_multipart_upload(**arguments)["UploadId"]
    etag = s3.upload_part(PartNumber=1, Body=BODY, **names)["ETag"]
    parts = {"Parts": [{"PartNumber": 1, "ETag": etag}]}
    s3.complete_multipart_upload(MultipartUpload=parts, **names)


@pytest.mark.parametrize("way", ["put", "copy", "parts"])
def test_object_headers_and_tags_are_returned_by_head(s3, way):
    arguments = {"Bucket": "asked", "Key": "new", "Tagging": "a=b", **ABOUT}
    if way == "put":
        s3.put_object(Body=BODY, **arguments)
    elif way == "parts":
        upload_in_parts(s3, **arguments)
    else:
        directives = {"MetadataDirective": "REPLACE", "TaggingDirective": "REPLACE"}
        s3.copy_object(CopySource="asked/k", **directives, **arguments)
    found = s3.head_object(Bucket="asked", Key="new")
    assert {name: found.get(name) for name in ABOUT} == ABOUT
    tags = s3.get_object_tagging(Bucket="asked", Key="new")["TagSet"]
    assert tags == [{"Key": "a", "Value": "b"}]
