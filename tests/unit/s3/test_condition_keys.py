"""The table of condition keys, and its page in the manual."""

from datetime import UTC, datetime
from itertools import groupby
from pathlib import Path

import pytest

from rs3gw.s3.core.policies import condition_keys
from rs3gw.s3.core.policies.condition_keys import KEYS, RequestContext
from rs3gw.s3.core.policies.decision import Rights
from rs3gw.s3.core.policies.model import ANONYMOUS, RESTRICTING_KEYS, Principal, identity_context
from rs3gw.s3.core.policies.request_facts import RequestFacts

PAGE = Path(__file__).resolve().parents[3] / "docs/reference/condition-keys.md"
NOW = datetime(2030, 1, 1, tzinfo=UTC)


def values(name, operation="PutObject", principal=ANONYMOUS, **facts):
    known = RequestFacts(operation=operation, now=NOW, rights=Rights(principal), **facts)
    return RequestContext(known).get(name.lower(), ())


def shown(key):
    return f"`{key.name}NAME`" if key.is_family else f"`{key.name}`"


def table_rows():
    filled = (key for key in KEYS if not key.is_never_set)
    for (kind, text), keys in groupby(filled, lambda key: (key.value_type, key.description)):
        yield f"| {', '.join(map(shown, keys))} | {kind} | {text} |"
    absent = (key for key in KEYS if key.is_never_set)
    for text, keys in groupby(absent, lambda key: key.description):
        yield f"| {', '.join(sorted(map(shown, keys)))} | {text} |"


def test_manual_lists_exactly_the_supported_condition_keys():
    rows = [line for line in PAGE.read_text().splitlines() if line.startswith("| `")]
    assert rows == list(table_rows())


def test_condition_keys_are_unique_and_case_insensitive():
    for key in KEYS:
        assert condition_keys.find(key.name.upper() + "a/b" * key.is_family) is key


@pytest.mark.parametrize(
    "name", ["", "s3:prefixes", "s3:prefix/a", "s3:ExistingObjectTag/", "jwt:"]
)
def test_unknown_condition_key_is_not_found_and_has_no_value(name):
    assert condition_keys.find(name) is None
    assert values(name) == ()


def test_condition_keys_used_by_other_modules_are_defined():
    names = {*RESTRICTING_KEYS, *identity_context(Principal("a", "b", "b"))}
    assert [name for name in names if condition_keys.find(name) is None] == []


def test_plain_anonymous_read_has_only_global_condition_keys():
    present = {key.name for key in KEYS if values(key.name + "a" * key.is_family, "GetObject")}
    assert present == {
        "aws:CurrentTime", "aws:EpochTime", "aws:PrincipalType", "aws:SecureTransport", "aws:userid"
    }  # fmt: skip


@pytest.mark.parametrize(
    ("until", "days"),
    [
        ("2030-01-11T00:00:00Z", ("10",)),
        ("2030-01-11T00:00:01Z", ("11",)),
        ("2030-01-11T02:00:00+02:00", ("10",)),
        ("soon", ()),
    ],
)
def test_remaining_retention_days_are_rounded_up(until, days):
    headers = {"x-amz-object-lock-retain-until-date": until}
    assert values("s3:object-lock-remaining-retention-days", headers=headers) == days


def test_tags_differing_only_in_case_yield_all_values():
    headers = {"x-amz-tagging": "public=yes&Public=no"}
    assert values("s3:RequestObjectTag/public", headers=headers) == ("yes", "no")


def test_copy_has_request_tags_only_if_it_replaces_the_tags():
    headers = {"x-amz-tagging": "a=1"}
    assert values("s3:RequestObjectTagKeys", "CopyObject", headers=headers) == ()
    headers["x-amz-tagging-directive"] = "replace"
    assert values("s3:RequestObjectTagKeys", "CopyObject", headers=headers) == ("a",)
