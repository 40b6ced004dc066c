"""The policy of a copy says the same about the copies as its source's, or allows less."""

import json
from itertools import product

import pytest

from replication.regions.transforms.core.policy_rewriting import (
    Renaming,
    rewrite_policy,
)
from rs3gw.s3.core.policies.model import PolicyQuery, Principal
from rs3gw.s3.core.policies.policy_parser import parse_bucket_policy

ANN = Principal("acme", "u1", "ann")
ARN = "arn:aws:s3:::"
PATTERNS = [
    *("photos", "photos/*", "photos*", "*", "ph?tos/a/*", "p*s/*.tmp", "photos/a/x", "photos/b/*"),
    *("photos/*/x*", "photos/a/${aws:username}/*", "photos/${aws:username}/*", "photos/a/${*}"),
]
KEYS = ["a/x", "a/y.tmp", "a/ann/x", "ann/x", "ann/y", "b/x", "a/*", "a/a/x", "a/b/x"]
PREFIXES = [("", ""), ("", "new/"), ("a/", ""), ("a/", "b/"), ("a", "*$"), ("ann/", "x/")]


def document(*statements):
    common = {"Effect": "Allow", "Principal": "*", "Action": "s3:*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [common | one for one in statements]})


def renaming(*prefixes, **more):
    return Renaming(source="photos", target="copy", prefixes=frozenset(prefixes), **more)


def decider(text, bucket):
    policy = text and parse_bucket_policy(text, bucket=bucket)

    def decide(path="", **context):
        values = {f"s3:{name}": (value,) for name, value in context.items()}
        return (
            policy.decide(PolicyQuery(ANN, "s3:GetObject", ARN + bucket + path, values))
            if policy
            else "none"
        )

    return decide


def check(fitted, here, there):
    openness = ["deny", "none", "allow"].index
    assert there == here or (fitted.notes and openness(there) < openness(here))


@pytest.mark.parametrize(("old", "new"), PREFIXES)
def test_rewritten_resources_allow_no_more_and_differences_are_noted(old, new):
    for pattern, effect, field in product(PATTERNS, ("Allow", "Deny"), ("Resource", "NotResource")):
        text = document({"Effect": effect, field: ARN + pattern})
        fitted = rewrite_policy(text, renaming((old, new)))
        here, there = decider(text, "photos"), decider(fitted.text, "copy")
        check(fitted, here(), there())
        for key in (key for key in KEYS if key.startswith(old)):
            check(fitted, here(f"/{key}"), there(f"/{new}{key.removeprefix(old)}"))
        assert not fitted.notes or "${aws" in pattern or (effect, field) == ("Allow", "NotResource")


@pytest.mark.parametrize(("old", "new"), PREFIXES)
def test_listing_prefix_conditions_follow_renamed_keys(old, new):
    operators = ("StringLike", "StringEquals", "StringNotLike", "StringEqualsIgnoreCase")
    for operator, effect, value in product(operators, ("Allow", "Deny"), ("a/*", "a/x", "b/", "*")):
        condition = {operator: {"s3:prefix": value}}
        text = document({"Effect": effect, "Resource": ARN + "photos", "Condition": condition})
        fitted = rewrite_policy(text, renaming((old, new)))
        here, there = decider(text, "photos"), decider(fitted.text, "copy")
        for key in (key for key in KEYS if key.startswith(old)):
            check(fitted, here(prefix=key), there(prefix=new + key.removeprefix(old)))


def test_policy_rewritten_for_prefix_narrows_allow_but_keeps_wildcard_deny():
    everything = {"Resource": ARN + "photos/*"}
    allows = rewrite_policy(document(everything), renaming(("", "new/")))
    denies = rewrite_policy(document(everything | {"Effect": "Deny"}), renaming(("", "new/")))
    assert [decider(one.text, "copy")("/other") for one in (allows, denies)] == ["none", "deny"]


def test_deny_of_top_level_listing_is_kept():
    condition = {"StringEquals": {"s3:prefix": ""}}
    text = document({"Effect": "Deny", "Resource": ARN + "photos", "Condition": condition})
    there = decider(rewrite_policy(text, renaming(("", "new/"))).text, "copy")
    assert [there(prefix=one) for one in ("", "ne", "new/", "new/a")] == [*["deny"] * 3, "none"]


def test_deny_still_applies_when_rule_removes_its_tag():
    condition = {"StringEquals": {"s3:ExistingObjectTag/secret": "yes"}}
    text = document({"Effect": "Deny", "Resource": ARN + "photos/*", "Condition": condition})
    fitted = rewrite_policy(text, renaming(("", ""), changed_tags=("sec*",)))
    assert decider(fitted.text, "copy")("/a") == "deny"
    assert "denies more in the copy: the rule changes the tag secret" in fitted.notes[0]


def test_rules_with_different_prefixes_keep_denies_and_drop_allows():
    part = {"Resource": ARN + "photos/*/x"}
    fitted = rewrite_policy(
        document(part, part | {"Effect": "Deny"}), renaming(("a/", "1/"), ("b/", "2/"))
    )
    there = decider(fitted.text, "copy")
    assert [there(key) for key in ("/1/x", "/2/x", "/2/y")] == ["deny", "deny", "none"]
    assert len(fitted.notes) == 2


def test_policy_that_grows_too_large_loses_its_allows():
    text = document(*({"Resource": f"{ARN}photos/{number}"} for number in range(100)))
    fitted = rewrite_policy(text, renaming(("", "x" * 300)))
    assert fitted.text is None
    assert "20480 bytes" in fitted.notes[0]


@pytest.mark.parametrize("text", ["{}", "[", document({"Resource": ARN + "other/*"})])
def test_unparsable_policy_is_not_changed(text):
    assert rewrite_policy(text, renaming(("", ""))).text == text


def test_policy_needing_no_rewrite_keeps_its_bytes():
    text = document({"Resource": "*"})
    assert rewrite_policy(text, renaming(("", ""))).text == text
