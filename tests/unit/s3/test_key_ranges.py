"""A policy allows a range of keys only if it allows every key in it."""

import json

import pytest

from rs3gw.s3.core.policies.decision import Rights
from rs3gw.s3.core.policies.key_ranges import KeyRange, allows_all_keys
from rs3gw.s3.core.policies.model import Principal
from rs3gw.s3.core.policies.policy_parser import parse_user_policy

EVERYTHING = ("Allow", "Resource", "*")


@pytest.mark.parametrize(
    ("statements", "is_allowed"),
    [
        ([("Allow", "Resource", "logs/ci/*")], True),
        ([("Allow", "Resource", "l?gs/${aws:username}*")], True),
        ([("Allow", "Resource", "logs/ci/")], False),
        ([("Allow", "Resource", "logs/ci/?")], False),
        ([("Allow", "Resource", "logs/ci/${*}")], False),
        ([("Allow", "Resource", "logs/*.txt")], False),
        ([("Allow", "Resource", "logs/ci/a*")], False),
        ([("Allow", "NotResource", "logs/other/*")], True),
        ([("Allow", "NotResource", "logs/ci/secret")], False),
        ([EVERYTHING, ("Deny", "Resource", "logs")], True),
        ([EVERYTHING, ("Deny", "Resource", "logs/other/*")], True),
        ([EVERYTHING, ("Deny", "Resource", "logs/ci/secret")], False),
        ([EVERYTHING, ("Deny", "Resource", "*/secret")], False),
        ([EVERYTHING, ("Deny", "NotResource", "logs/*")], True),
        ([EVERYTHING, ("Deny", "NotResource", "logs/ci/a/*")], False),
    ],
)
def test_key_range_is_allowed_only_if_every_key_is_allowed(statements, is_allowed):
    written = [
        {"Effect": effect, "Action": "s3:PutObject", element: f"arn:aws:s3:::{resource}"}
        for effect, element, resource in statements
    ]
    policy = parse_user_policy(json.dumps({"Version": "2012-10-17", "Statement": written}))
    user = Rights(Principal("alice", "ci", "ci"), (policy,))
    assert allows_all_keys(user, ["s3:PutObject"], KeyRange("logs", "ci/"), {}) is is_allowed
