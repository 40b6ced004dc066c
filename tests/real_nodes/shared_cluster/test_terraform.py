"""What the Terraform provider for AWS asks of a bucket, and compares with what it had set.

`tests/clients/terraform` runs the provider itself.
"""

import pytest
from botocore.exceptions import ClientError

# The order in which the provider reads a bucket, with what it takes for "not set".
UNSET = {
    "get_bucket_policy": "NoSuchBucketPolicy",
    "get_bucket_cors": "NoSuchCORSConfiguration",
    "get_bucket_website": "NoSuchWebsiteConfiguration",
    "get_bucket_lifecycle_configuration": "NoSuchLifecycleConfiguration",
    "get_bucket_replication": "ReplicationConfigurationNotFoundError",
    "get_bucket_encryption": "ServerSideEncryptionConfigurationNotFoundError",
    "get_object_lock_configuration": "ObjectLockConfigurationNotFoundError",
    "get_bucket_tagging": "NoSuchTagSet",
    "get_public_access_block": "NoSuchPublicAccessBlockConfiguration",
    "get_bucket_ownership_controls": "OwnershipControlsNotFoundError",
}
DEFAULTS = {
    "get_bucket_versioning": {},
    "get_bucket_accelerate_configuration": {},
    "get_bucket_request_payment": {"Payer": "BucketOwner"},
    "get_bucket_logging": {},
}

PUBLIC = dict.fromkeys(
    ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets"), True
)
LIFECYCLE = {
    "Rules": [
        {
            "ID": "all",
            "Status": "Enabled",
            "Filter": {},
            "NoncurrentVersionExpiration": {"NoncurrentDays": 30, "NewerNoncurrentVersions": 3},
            "AbortIncompleteMultipartUpload": {"DaysAfterInitiation": 7},
        },
        {
            "ID": "logs",
            "Status": "Disabled",
            "Filter": {
                "And": {
                    "Prefix": "logs/",
                    "Tags": [{"Key": "a", "Value": "1"}, {"Key": "b", "Value": "2"}],
                    "ObjectSizeGreaterThan": 1000,
                }
            },
            "Transitions": [
                {"Days": 30, "StorageClass": "GLACIER"},
                {"Days": 200, "StorageClass": "DEEP_ARCHIVE"},
            ],
            "Expiration": {"Days": 400},
        },
    ]
}
# Put, the argument with the document, its value, and the call that takes it away.
SETTINGS = {
    "cors": (
        "CORSConfiguration",
        {"CORSRules": [{"AllowedMethods": ["GET"], "AllowedOrigins": ["*"]}]},
    ),
    "tagging": ("Tagging", {"TagSet": [{"Key": "team", "Value": "web"}]}),
    "lifecycle_configuration": ("LifecycleConfiguration", LIFECYCLE),
    "ownership_controls": (
        "OwnershipControls",
        {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]},
    ),
    "encryption": (
        "ServerSideEncryptionConfiguration",
        {
            "Rules": [
                {
                    "ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"},
                    "BucketKeyEnabled": False,
                }
            ]
        },
    ),
}
DELETED = {"lifecycle_configuration": "delete_bucket_lifecycle"}


def without_metadata(answer):
    return {name: value for name, value in answer.items() if name != "ResponseMetadata"}


def code_of(call, **arguments):
    with pytest.raises(ClientError) as refused:
        call(**arguments)
    return refused.value.response["Error"]["Code"]


@pytest.fixture
def s3(cluster, east):
    return cluster.s3(east[0])


def test_new_bucket_reports_settings_as_unset(s3, bucket):
    codes = {call: code_of(getattr(s3, call), Bucket=bucket) for call in UNSET}
    assert codes == UNSET
    assert {
        call: without_metadata(getattr(s3, call)(Bucket=bucket)) for call in DEFAULTS
    } == DEFAULTS


@pytest.mark.parametrize("name", SETTINGS)
def test_bucket_setting_can_be_put_read_and_deleted(s3, bucket, name):
    argument, document = SETTINGS[name]
    call = f"get_bucket_{name}"
    getattr(s3, f"put_bucket_{name}")(Bucket=bucket, **{argument: document})
    answer = without_metadata(getattr(s3, call)(Bucket=bucket))
    answer.pop("TransitionDefaultMinimumObjectSize", None)
    assert answer.get(argument, answer) == document
    getattr(s3, DELETED.get(name, f"delete_bucket_{name}"))(Bucket=bucket)
    assert code_of(getattr(s3, call), Bucket=bucket) == UNSET[call]


def test_public_access_block_and_versioning_round_trip(s3, bucket):
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=PUBLIC)
    found = s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"]
    assert found == PUBLIC
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    assert without_metadata(s3.get_bucket_versioning(Bucket=bucket)) == {"Status": "Enabled"}


def test_replication_configuration_round_trips(s3, bucket, west):
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": "Enabled"})
    rule = {
        "ID": "to-eu",
        "Priority": 1,
        "Status": "Enabled",
        "Filter": {"Prefix": "public/"},
        "DeleteMarkerReplication": {"Status": "Enabled"},
        "Destination": {"Bucket": f"arn:aws:s3:{west['region']}::{bucket}"},
    }
    wanted = {"Role": "arn:aws:iam::000000000000:role/replication", "Rules": [rule]}
    s3.put_bucket_replication(Bucket=bucket, ReplicationConfiguration=wanted)
    assert s3.get_bucket_replication(Bucket=bucket)["ReplicationConfiguration"] == wanted
    s3.delete_bucket_replication(Bucket=bucket)
    assert code_of(s3.get_bucket_replication, Bucket=bucket) == UNSET["get_bucket_replication"]


def test_object_keeps_requested_storage_class(s3, bucket):
    for storage_class in ("GLACIER", "DEEP_ARCHIVE", "STANDARD_IA"):
        s3.put_object(Bucket=bucket, Key="k", Body=b"x", StorageClass=storage_class)
        assert s3.head_object(Bucket=bucket, Key="k")["StorageClass"] == storage_class


def test_deleted_bucket_returns_404(s3, bucket):
    s3.delete_bucket(Bucket=bucket)
    assert code_of(s3.head_bucket, Bucket=bucket) == "404"
