"""Bucket settings: ACLs, ownership, public access and disabled features."""

import pytest
from botocore.exceptions import ClientError

ALL_USERS = "http://acs.amazonaws.com/groups/global/AllUsers"


def code_of(call, **arguments):
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    return caught.value.response["Error"]["Code"]


def permissions(acl):
    return sorted(
        (grant["Grantee"].get("URI") or grant["Grantee"]["ID"], grant["Permission"])
        for grant in acl["Grants"]
    )


def test_new_bucket_is_private(s3, bucket):
    acl = s3.get_bucket_acl(Bucket=bucket)
    owner = acl["Owner"]["ID"]
    assert permissions(acl) == [(owner, "FULL_CONTROL")]
    assert s3.list_buckets()["Owner"]["ID"] == owner


@pytest.mark.parametrize("call", ["bucket", "object"])
def test_canned_acl_expands_to_grants(s3, bucket, call):
    if call == "bucket":
        s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
        acl = s3.get_bucket_acl(Bucket=bucket)
    else:
        s3.put_object(Bucket=bucket, Key="k", Body=b"", ACL="public-read")
        acl = s3.get_object_acl(Bucket=bucket, Key="k")
    owner = acl["Owner"]["ID"]
    assert permissions(acl) == sorted([(owner, "FULL_CONTROL"), (ALL_USERS, "READ")])


def test_object_acl_can_be_changed(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"", ACL="public-read")
    s3.put_object_acl(Bucket=bucket, Key="k", ACL="private")
    assert len(s3.get_object_acl(Bucket=bucket, Key="k")["Grants"]) == 1


def test_create_bucket_accepts_canned_acl(s3):
    s3.create_bucket(Bucket="made-public", ACL="public-read-write")
    assert len(s3.get_bucket_acl(Bucket="made-public")["Grants"]) == 3
    s3.delete_bucket(Bucket="made-public")


def test_bucket_owner_enforced_refuses_acls(s3, bucket):
    controls = {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    assert code_of(s3.get_bucket_ownership_controls, Bucket=bucket) == (
        "OwnershipControlsNotFoundError"
    )
    s3.put_bucket_ownership_controls(Bucket=bucket, OwnershipControls=controls)
    assert s3.get_bucket_ownership_controls(Bucket=bucket)["OwnershipControls"] == controls
    refused = code_of(s3.put_object, Bucket=bucket, Key="k", ACL="public-read")
    assert refused == "AccessControlListNotSupported"
    s3.put_object(Bucket=bucket, Key="k", ACL="bucket-owner-full-control")
    s3.delete_bucket_ownership_controls(Bucket=bucket)
    s3.put_object(Bucket=bucket, Key="k", ACL="public-read")


def test_bucket_owner_enforced_is_refused_while_acl_grants_to_others(s3, bucket):
    enforced = {"Rules": [{"ObjectOwnership": "BucketOwnerEnforced"}]}
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read")
    change = {"Bucket": bucket, "OwnershipControls": enforced}
    assert code_of(s3.put_bucket_ownership_controls, **change) == (
        "InvalidBucketAclWithObjectOwnership"
    )
    s3.put_bucket_acl(Bucket=bucket, ACL="private")
    s3.put_bucket_ownership_controls(**change)
    made = {"Bucket": "enforced", "ObjectOwnership": "BucketOwnerEnforced"}
    assert code_of(s3.create_bucket, **made, ACL="public-read") == (
        "InvalidBucketAclWithObjectOwnership"
    )
    s3.create_bucket(**made, ACL="private")
    s3.delete_bucket(Bucket="enforced")


def test_policy_status_reports_public_acl(s3, bucket):
    def is_public():
        return s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"]

    assert is_public() is False
    s3.put_bucket_acl(Bucket=bucket, ACL="authenticated-read")
    assert is_public() is True
    block = {"IgnorePublicAcls": True}
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=block)
    assert is_public() is False


def test_public_acls_and_policies_can_be_blocked(s3, bucket):
    assert code_of(s3.get_public_access_block, Bucket=bucket) == (
        "NoSuchPublicAccessBlockConfiguration"
    )
    block = {
        "BlockPublicAcls": True,
        "IgnorePublicAcls": False,
        "BlockPublicPolicy": True,
        "RestrictPublicBuckets": False,
    }
    s3.put_public_access_block(Bucket=bucket, PublicAccessBlockConfiguration=block)
    found = s3.get_public_access_block(Bucket=bucket)["PublicAccessBlockConfiguration"]
    assert found == block
    assert code_of(s3.put_bucket_acl, Bucket=bucket, ACL="public-read") == "AccessDenied"
    statement = (
        f'{{"Effect":"Allow","Principal":"*","Action":"*","Resource":"arn:aws:s3:::{bucket}/*"}}'
    )
    policy = f'{{"Version":"2012-10-17","Statement":[{statement}]}}'
    assert code_of(s3.put_bucket_policy, Bucket=bucket, Policy=policy) == "AccessDenied"
    s3.delete_public_access_block(Bucket=bucket)
    s3.put_bucket_policy(Bucket=bucket, Policy=policy)
    assert s3.get_bucket_policy_status(Bucket=bucket)["PolicyStatus"]["IsPublic"] is True


def test_unset_bucket_features_return_aws_defaults(s3, bucket):
    assert code_of(s3.get_bucket_website, Bucket=bucket) == "NoSuchWebsiteConfiguration"
    assert "LoggingEnabled" not in s3.get_bucket_logging(Bucket=bucket)
    assert "TopicConfigurations" not in s3.get_bucket_notification_configuration(Bucket=bucket)
    assert "Status" not in s3.get_bucket_accelerate_configuration(Bucket=bucket)
    assert s3.get_bucket_request_payment(Bucket=bucket)["Payer"] == "BucketOwner"


def test_enabling_unsupported_bucket_feature_returns_not_implemented(s3, bucket):
    payer = {"Payer": "Requester"}
    code = code_of(s3.put_bucket_request_payment, Bucket=bucket, RequestPaymentConfiguration=payer)
    assert code == "NotImplemented"
    s3.put_bucket_logging(Bucket=bucket, BucketLoggingStatus={})
    target = {"LoggingEnabled": {"TargetBucket": bucket, "TargetPrefix": "log/"}}
    target["LoggingEnabled"]["TargetObjectKeyFormat"] = {"PartitionedPrefix": {}}
    code = code_of(s3.put_bucket_logging, Bucket=bucket, BucketLoggingStatus=target)
    assert code == "NotImplemented"


def test_group_grants_are_listed_first(s3, bucket):
    s3.put_bucket_acl(Bucket=bucket, ACL="public-read-write")
    found = s3.get_bucket_acl(Bucket=bucket)["Grants"]
    assert [grant["Permission"] for grant in found] == ["READ", "WRITE", "FULL_CONTROL"]
    assert found[2]["Grantee"]["Type"] == "CanonicalUser"


def test_empty_acl_denies_owner_writes_until_replaced(s3, bucket):
    s3.put_object(Bucket=bucket, Key="k", Body=b"1")
    owner = s3.get_bucket_acl(Bucket=bucket)["Owner"]
    s3.put_bucket_acl(Bucket=bucket, AccessControlPolicy={"Owner": owner, "Grants": []})
    assert s3.get_bucket_acl(Bucket=bucket)["Grants"] == []
    assert code_of(s3.put_object, Bucket=bucket, Key="k", Body=b"2") == "AccessDenied"
    assert code_of(s3.delete_object, Bucket=bucket, Key="k") == "AccessDenied"
    assert s3.get_object(Bucket=bucket, Key="k")["Body"].read() == b"1"
    s3.put_bucket_acl(Bucket=bucket, ACL="private")
    s3.put_object(Bucket=bucket, Key="k", Body=b"2")
