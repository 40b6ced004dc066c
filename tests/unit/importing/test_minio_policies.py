"""What becomes of statements in MinIO's policies that cannot be kept exactly."""

import json

import pytest

from rs3gw.importing.minio.core.policy_conversion import convert
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.model import PolicyQuery, Principal
from rs3gw.s3.core.policies.policy_parser import parse_user_policy

ALL = {"Action": "s3:*", "Resource": "arn:aws:s3:::*"}
BY_LDAP = "arn:aws:s3:::data/${ldap:username}/*"


def decide(statement, action):
    notes = []
    policy = parse_user_policy(convert({"Statement": [statement]}, notes))
    ask = PolicyQuery(Principal("minio", "ann", "ann"), action, "arn:aws:s3:::data/ann/a")
    return policy.decide(ask), bool(notes)


@pytest.mark.parametrize(
    "statement",
    [
        ALL | {"Resource": BY_LDAP},
        ALL | {"Condition": {"StringNotEquals": {"ldap:groups": "guests"}}},
        ALL | {"Condition": {"StringNotEquals": {"s3:ExistingObjectTag/keep": "yes"}}},
        {"Action": "s3:*", "NotResource": BY_LDAP},
    ],
)
def test_untranslatable_policy_element_drops_allow_and_widens_deny(statement):
    assert decide(statement | {"Effect": "Allow"}, "s3:DeleteObject") == ("none", True)
    assert decide(statement | {"Effect": "Deny"}, "s3:DeleteObject") == ("deny", True)


def test_not_action_get_object_also_excludes_get_object_version():
    statement = {"Effect": "Allow", "NotAction": "s3:GetObject", "Resource": "*"}
    assert decide(statement, "s3:GetObjectVersion") == ("none", False)
    assert decide(statement, "s3:PutObject") == ("allow", False)


@pytest.mark.parametrize(
    "action", ["PutBucketAcl", "PutBucketLogging", "PutReplicationConfiguration"]
)
def test_wildcard_does_not_grant_actions_that_minio_lacked(action):
    assert decide(ALL | {"Effect": "Allow"}, f"s3:{action}")[0] == "none"


@pytest.mark.parametrize("statement", [7, {}, ALL | {"Effect": "Allow", "Unless": 1}])
def test_minio_policy_in_unknown_format_is_refused(statement):
    with pytest.raises(S3Error, match="unknown format"):
        decide(statement, "s3:GetObject")


def test_bucket_policy_with_wildcard_can_be_saved():
    by_prefix = {"Condition": {"StringLike": {"s3:prefix": "secret/*"}}}
    statements = [
        {"Effect": effect, "Principal": "*", "Action": "s3:*", "Resource": resources} | more
        for effect, resources, more in (
            ("Allow", ["arn:aws:s3:::data", "arn:aws:s3:::data/*"], {}),
            ("Deny", ["arn:aws:s3:::data/secret/*"], {}),
            ("Deny", ["arn:aws:s3:::data", "arn:aws:s3:::data/*"], by_prefix),
        )
    ]
    text = convert({"Statement": statements}, [], bucket="data")
    assert [one["Effect"] for one in json.loads(text)["Statement"]].count("Deny") == 2


def test_deny_of_an_action_that_only_minio_has_is_dropped():
    statement = ALL | {"Effect": "Deny", "Action": ["s3:ForceDeleteBucket", "s3:PutObject"]}
    assert decide(statement, "s3:PutObject") == ("deny", False)


def test_allow_of_an_action_that_only_minio_has_is_noted():
    statement, notes = ALL | {"Effect": "Allow", "Action": ["s3:HeadBucket", "s3:PutObject"]}, []
    assert "s3:PutObject" in convert({"Statement": [statement]}, notes)
    assert "s3:HeadBucket is left out" in notes[0]
