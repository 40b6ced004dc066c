"""Which policies are refused when they are saved, and which get a warning."""

import json

import pytest

from rs3gw.s3.core.policies import action_names, review
from rs3gw.s3.core.policies.policy_parser import PolicyError, parse_bucket_policy
from rs3gw.s3.core.policies.templates import (
    BUCKET_TEMPLATES,
    TEMPLATES,
    bucket_policy_text,
    policy_text,
)

BUCKET, OBJECTS = "arn:aws:s3:::b", "arn:aws:s3:::b/*"


def text(action="s3:GetObject", effect="Deny", *, bucket="b", **more):
    statement = {"Effect": effect, "Action": action, "Resource": [BUCKET, OBJECTS]}
    statement |= {"Principal": "*"} if bucket else {}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement | more]}, indent=1)


def when(key, operator="StringEquals", value="x"):
    return {"Condition": {operator: {key: value}}}


def refusal(policy, bucket="b", **options):
    with pytest.raises(PolicyError) as caught:
        review.validate_policy(policy, bucket=bucket, **options)
    assert caught.value.code == "MalformedPolicy"
    return caught.value.message


@pytest.mark.parametrize("bucket", ["b", ""])
@pytest.mark.parametrize(
    ("written", "likely"),
    [
        ("s3:DeleteObjects", "s3:DeleteObject"),
        ("s3:HeadObject", "s3:GetObject"),
        ("s3:ListObjectsV2", "s3:ListBucket"),
        ("s3:PutBucketLifecycleConfiguration", "s3:PutLifecycleConfiguration"),
        ("S3:getobjekt", "s3:GetObject"),
        ("s3:GetObjects*", "s3:GetObject"),
    ],
)
def test_unknown_action_is_refused_with_suggestion(written, likely, bucket):
    message = refusal(text(["s3:PutObject", written], bucket=bucket), bucket)
    assert message.startswith(f"Policy has invalid action: {written} ")
    assert f"Did you mean {likely}? (line 8, column 5)" in message


@pytest.mark.parametrize("effect", ["Allow", "Deny"])
def test_unknown_action_is_refused_in_not_action_too(effect):
    policy = text("s3:GetObjects", effect).replace('"Action', '"NotAction')
    assert "s3:GetObject?" in refusal(policy)


@pytest.mark.parametrize(
    "parts",
    [
        {"action": ["s3:GetObject", "s3:HeadBucket"]},
        {"action": "s3:HeadObject"},
        {"action": "s3:ListenBucketNotification"},
        {"action": "s3:Head*"},
        {"action": ["s3:ListBucket", "s3:ListAllMyBuckets", "s3:CreateBucket"]},
        {"action": "s3:ListBucket", "Resource": OBJECTS},
        when("s3:prefix"),
        when("s3:prefixes"),
        when("ldap:user"),
    ],
)
def test_mistake_that_only_grants_less_is_a_warning(parts):
    for bucket in ("b", ""):
        review.validate_policy(text(**parts, effect="Allow", bucket=bucket), bucket=bucket)
    assert review.warnings(text(**parts, effect="Allow"), bucket="b")
    assert refusal(text(**parts, effect="Deny"))


@pytest.mark.parametrize(
    "operator", ["StringNotEquals", "StringEqualsIfExists", "ForAllValues:StringEquals"]
)
def test_unknown_key_that_widens_an_allow_is_refused(operator):
    assert "always holds" in refusal(text(effect="Allow", **when("s3:prefixes", operator)))


@pytest.mark.parametrize("bucket", ["b", ""])
@pytest.mark.parametrize(
    ("written", "likely"),
    [
        ("s3:prefixes", "s3:prefix"),
        ("s3:x-acl", "s3:x-amz-acl"),
        ("aws:SecureTransprot", "aws:SecureTransport"),
        ("s3:SourceIp", "aws:SourceIp"),
        ("SourceIp", "aws:SourceIp"),
        ("aws:prefix", "s3:prefix"),
        ("s3:ExistingObjectTags/team", "s3:ExistingObjectTag/team"),
        ("s3:RequestObjectTag", "s3:RequestObjectTag/NAME"),
    ],
)
def test_unknown_condition_key_is_refused_with_suggestion(written, likely, bucket):
    message = refusal(text("s3:*", bucket=bucket, **when(written)), bucket)
    assert message.startswith("Policy has an invalid condition key")
    assert f"Did you mean {likely}?" in message


@pytest.mark.parametrize(
    ("parts", "words"),
    [
        ({"action": "kms:Decrypt"}, "invalid action"),
        ({"action": "sts:AssumeRole"}, "invalid action"),
        ({"action": "s3:ListAllMyBuckets"}, "policy for users"),
        ({"action": "s3:DeleteObject", "Resource": BUCKET}, "such as arn:aws:s3:::b/*"),
        ({"action": ["s3:DeleteObject", "s3:DeleteBucket"], "Resource": OBJECTS}, "not apply"),
        (when("s3:prefix"), "Conditions do not apply"),
        ({"action": "s3:PutObject", **when("s3:ExistingObjectTag/a")}, "Conditions do not apply"),
        (when("ldap:user"), "invalid condition key"),
    ],
)
def test_same_mistake_is_error_in_bucket_policy_but_warning_in_user_policy(parts, words):
    assert words in refusal(text(**parts))
    for_users = text(**parts, bucket="")
    review.validate_policy(for_users)
    assert review.warnings(for_users) or parts["action"] in (
        "sts:AssumeRole",
        "s3:ListAllMyBuckets",
    )


@pytest.mark.parametrize("key", ["aws:RequestTag/team", "aws:TagKeys"])
def test_global_key_that_no_action_has_is_accepted_with_warning(key):
    policy = text("s3:PutObject", **when(key))
    review.validate_policy(policy, bucket="b")
    assert f"none of its actions has the key {key}" in review.warnings(policy, bucket="b")[0]


def test_every_aws_action_is_accepted():
    for action in action_names.KNOWN:
        review.validate_policy(text(action.name, bucket=""))
        if action.scope != "account":
            review.validate_policy(text(action.name), bucket="b")


@pytest.mark.parametrize(
    "parts",
    [
        {"action": "s3:*", **when("aws:SecureTransport", "Bool", "false")},
        {"action": "s3:*", **when("s3:TlsVersion", "NumericLessThan", 1.2)},
        {"action": "s3:*", **when("aws:SourceIp", "NotIpAddress", "192.0.2.0/24")},
        {"action": "s3:*", **when("s3:signatureAge", "NumericGreaterThan", 600_000)},
        {"action": "s3:PutObject", **when("s3:x-amz-server-side-encryption", "Null", "true")},
        {"action": ["s3:PutObject", "s3:PutObjectAcl"], **when("s3:x-amz-acl")},
        {"action": "s3:PutObject", **when("s3:RequestObjectTagKeys", "ForAnyValue:StringLike")},
        {"action": "s3:GetObjectVersion", **when("s3:VersionId")},
        {"action": "s3:Get*", **when("s3:ExistingObjectTag/class")},
        {"action": "s3:ListBucket", **when("s3:prefix", "StringLike", "home/${aws:username}/*")},
        {"action": "s3:*Object", "Resource": "arn:aws:s3:::b/home/${aws:username}/*"},
        {"action": "*", "Resource": "*"},
    ],
)
def test_recommended_policies_have_no_warning(parts):
    for bucket in ("b", ""):
        policy = text(**parts, bucket=bucket)
        review.validate_policy(policy, bucket=bucket)
        assert review.warnings(policy, bucket=bucket) == []


def test_policy_templates_produce_no_warnings():
    for name in BUCKET_TEMPLATES:
        assert review.warnings(bucket_policy_text(name, "b"), bucket="b") == []
    for name in TEMPLATES:
        assert review.warnings(policy_text(name, "")) == []
        assert review.warnings(policy_text(name, "b", sees_names=True)) == []


@pytest.mark.parametrize(
    ("parts", "words", "never_matches"),
    [
        (when("aws:SourceVpce"), "never holds", True),
        (when("aws:SourceVpce", "StringNotEquals"), "always holds", False),
        (when("aws:SomethingNew"), "unknown", True),
        ({"action": "s3:PutInventoryConfiguration"}, "serves none", True),
        ({"Principal": {"Service": "logging.s3.amazonaws.com"}}, "services", True),
        ({"Resource": "arn:aws:s3:::b/${aws:usernme}/*"}, "Did you mean aws:username?", True),
        (
            {"action": ["s3:GetObject", "s3:ListBucket"], "effect": "Allow", "Resource": OBJECTS},
            "s3:ListBucket needs",
            False,
        ),
    ],
)
def test_ineffective_policy_element_is_accepted_with_warning(parts, words, never_matches):
    policy = text(**parts, Sid="Mine")
    review.validate_policy(policy, bucket="b")
    found = review.review(policy, bucket="b")
    [warning] = found.warnings
    assert warning.startswith("Statement 1 (Mine)")
    assert words in warning
    assert found.never_matches is never_matches


def test_stored_invalid_policy_loads_is_flagged_and_can_be_resaved():
    stored = text("s3:DeleteObjects")
    parse_bucket_policy(stored, bucket="b")
    assert review.review(stored, bucket="b").never_matches
    review.validate_policy(json.dumps(json.loads(stored)), bucket="b", stored=stored)
    assert refusal(text("s3:DeleteObjects", Resource=OBJECTS), stored=stored)


def test_messages_quoting_lone_surrogates_are_encodable():
    policy = text(Sid="\ud800", **when("s3:\ud800"))
    assert "s3:?" in refusal(policy)
    assert "".join(review.warnings(policy, bucket="b")).encode()
