"""Operation names in server access logs."""

import re
from collections import defaultdict

import pytest

from rs3gw.s3.core.log_names import NAMES, SOURCE_NAMES
from rs3gw.s3.operations import OPERATIONS

# By Amazon's name for the resource: the operation of each method.
AT_AMAZON = {
    "ACCELERATE": "GET GetBucketAccelerateConfiguration",
    "ACL": "GET GetBucketAcl GET GetObjectAcl PUT PutBucketAcl PUT PutObjectAcl",
    "BUCKET": "GET ListObjects HEAD HeadBucket PUT CreateBucket DELETE DeleteBucket",
    "BUCKETPOLICY": "GET GetBucketPolicy PUT PutBucketPolicy DELETE DeleteBucketPolicy",
    "BUCKETVERSIONS": "GET ListObjectVersions",
    "CORS": "GET GetBucketCors PUT PutBucketCors DELETE DeleteBucketCors",
    "ENCRYPTION": "GET GetBucketEncryption PUT PutBucketEncryption DELETE DeleteBucketEncryption",
    "LEGAL_HOLD": "GET GetObjectLegalHold PUT PutObjectLegalHold",
    "LIFECYCLE": "GET GetBucketLifecycleConfiguration PUT PutBucketLifecycleConfiguration "
    "DELETE DeleteBucketLifecycle",
    "LOCATION": "GET GetBucketLocation",
    "LOGGING_STATUS": "GET GetBucketLogging PUT PutBucketLogging",
    "MULTI_OBJECT_DELETE": "POST DeleteObjects",
    "NOTIFICATION": "GET GetBucketNotificationConfiguration PUT PutBucketNotificationConfiguration",
    "OBJECT": "GET GetObject HEAD HeadObject PUT PutObject POST PostObject COPY CopyObject "
    "DELETE DeleteObject",
    "OBJECT_ATTRIBUTES": "GET GetObjectAttributes",
    "OBJECT_LOCK_CONFIGURATION": "GET GetObjectLockConfiguration PUT PutObjectLockConfiguration",
    "OBJECT_TAGGING": "GET GetObjectTagging PUT PutObjectTagging DELETE DeleteObjectTagging",
    "OWNERSHIP_CONTROLS": "GET GetBucketOwnershipControls PUT PutBucketOwnershipControls "
    "DELETE DeleteBucketOwnershipControls",
    "PART": "PUT UploadPart COPY UploadPartCopy",
    "POLICY_STATUS": "GET GetBucketPolicyStatus",
    "PUBLIC_ACCESS_BLOCK": "GET GetPublicAccessBlock PUT PutPublicAccessBlock "
    "DELETE DeletePublicAccessBlock",
    "REPLICATION": "GET GetBucketReplication PUT PutBucketReplication "
    "DELETE DeleteBucketReplication",
    "REQUEST_PAYMENT": "GET GetBucketRequestPayment PUT PutBucketRequestPayment",
    "RESOURCE_TAGS": "GET ListTagsForResource POST TagResource DELETE UntagResource",
    "RESTORE": "POST RestoreObject",
    "RETENTION": "GET GetObjectRetention PUT PutObjectRetention",
    "SERVICE": "GET ListBuckets",
    "TAGGING": "GET GetBucketTagging PUT PutBucketTagging DELETE DeleteBucketTagging",
    "TORRENT": "GET GetObjectTorrent",
    "UPLOAD": "GET ListParts POST CompleteMultipartUpload DELETE AbortMultipartUpload",
    "UPLOADS": "GET ListMultipartUploads POST CreateMultipartUpload",
    "VERSIONING": "GET GetBucketVersioning PUT PutBucketVersioning",
    "WEBSITE": "GET GetBucketWebsite PUT PutBucketWebsite DELETE DeleteBucketWebsite",
}


def test_every_operation_has_expected_access_log_name():
    expected = {
        operation: f"REST.{method}.{resource}"
        for resource, text in AT_AMAZON.items()
        for method, operation in re.findall(r"(\w+) (\w+)", text)
    }
    assert {operation: NAMES[operation] for operation in OPERATIONS} == expected


def test_only_bucket_and_object_acl_operations_share_log_name():
    operations = defaultdict(set)
    for operation, name in NAMES.items():
        operations[name].add(operation)
    assert {name: found for name, found in operations.items() if len(found) > 1} == {
        "REST.GET.ACL": {"GetBucketAcl", "GetObjectAcl"},
        "REST.PUT.ACL": {"PutBucketAcl", "PutObjectAcl"},
    }


@pytest.mark.parametrize(
    ("operation", "name"),
    [("CopyObject", "REST.COPY.OBJECT_GET"), ("UploadPartCopy", "REST.COPY.PART_GET")],
)
def test_copy_source_has_separate_log_name(operation, name):
    assert SOURCE_NAMES[operation] == name
