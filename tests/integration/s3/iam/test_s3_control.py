"""The tags of buckets through S3 Control, whose clients put the account before the host name."""

import json

import pytest
from botocore.exceptions import ClientError

from rs3gw.s3.access_check import Attempt, explain_access
from rs3gw.s3.accounts import access_keys
from tests.integration.s3.iam.iam_clients import as_user, iam_of, new_user
from tests.integration.s3.in_process import client_with

PHOTOS = {"AccountId": "123456789012", "ResourceArn": "arn:aws:s3:::photos"}


def tags(**values):
    return [{"Key": key, "Value": value} for key, value in values.items()]


def outcome(call, **more):
    try:
        call(**PHOTOS | more)
    except ClientError as error:
        return error.response["Error"]["Code"]
    return "ok"


def policy(allowed, denied="s3:DeleteBucket", **more):
    allow = {"Effect": "Allow", "Action": allowed, "Resource": "*", **more}
    deny = {"Effect": "Deny", "Action": denied, "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [allow, deny]})


@pytest.mark.parametrize("domain", ["", "node.test"])
def test_single_tags_are_added_and_removed(iam, settings, domain):
    settings.RS3GW_S3_DOMAIN = domain
    control, s3 = iam_of("root", "s3control"), iam_of("root", "s3")
    s3.put_bucket_tagging(Bucket="photos", Tagging={"TagSet": tags(a="1", b="2")})

    control.tag_resource(**PHOTOS, Tags=tags(b="<ü>", c=""))

    assert control.list_tags_for_resource(**PHOTOS)["Tags"] == tags(a="1", b="<ü>", c="")
    control.untag_resource(**PHOTOS, TagKeys=["c", "a", "absent"])
    assert s3.get_bucket_tagging(Bucket="photos")["TagSet"] == tags(b="<ü>")
    fifty = tags(**{f"k{number}": "" for number in range(50)})
    assert outcome(control.tag_resource, Tags=fifty) == "InvalidTag"
    control.untag_resource(**PHOTOS, TagKeys=["b"])
    assert control.list_tags_for_resource(**PHOTOS)["Tags"] == []


def test_other_accounts_and_other_calls_are_refused(iam, blue):
    control = iam_of("blue", "s3control")
    assert outcome(control.list_tags_for_resource) == "AccessDenied"
    assert outcome(control.tag_resource, Tags=tags(a="1")) == "AccessDenied"
    assert outcome(control.untag_resource, TagKeys=["a"]) == "AccessDenied"
    assert outcome(control.list_tags_for_resource, ResourceArn="arn:aws:s3:::no") == "NoSuchBucket"
    with pytest.raises(ClientError, match="NotImplemented"):
        control.get_public_access_block(AccountId=PHOTOS["AccountId"])


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (policy("s3:TagResource"), "ok"),
        (policy("s3:PutBucketTagging"), "ok"),
        (policy("s3:Get*"), "AccessDenied"),
        (policy("s3:*", "s3:TagResource"), "AccessDenied"),
        (policy("s3:*", "s3:PutBucketTagging"), "AccessDenied"),
    ],
)
def test_either_action_allows_tagging_and_either_denies_it(iam, document, expected):
    new_user(iam, "ci", document)
    key, secret = access_keys.create_access_key(owner="root", policy=document)
    limited = client_with(key.access_key_id, secret, service="s3control")
    for control in (as_user(iam, "ci", "s3control"), limited):
        assert outcome(control.tag_resource, Tags=tags(a="1")) == expected
    attempt = Attempt(action="s3:TagResource", bucket="photos", access_key_id=key.access_key_id)
    assert explain_access(attempt).is_allowed == (expected == "ok")


def test_condition_limits_the_keys_of_tags(iam):
    only_a = {"ForAllValues:StringEquals": {"aws:TagKeys": ["a"]}}
    new_user(iam, "ci", policy(["s3:TagResource", "s3:UntagResource"], Condition=only_a))
    control = as_user(iam, "ci", "s3control")
    for given, expected in (({"a": "1"}, "ok"), ({"b": "1", "a": "1"}, "AccessDenied")):
        assert outcome(control.tag_resource, Tags=tags(**given)) == expected
        assert outcome(control.untag_resource, TagKeys=list(given)) == expected


def test_bucket_may_be_named_like_the_path_of_s3_control(iam):
    s3 = iam_of("root", "s3")
    s3.create_bucket(Bucket="v20180820")
    place = {"Bucket": "v20180820", "Key": "tags/arn:aws:s3:::photos"}
    s3.put_object(**place, Body=b"x")
    assert s3.get_object(**place)["Body"].read() == b"x"
