"""What lifecycle rules decide."""

from datetime import UTC, datetime, timedelta

import pytest

from rs3gw.s3.lifecycle.core.expiry_decisions import (
    DeletionKind,
    Expiration,
    LifecycleFilter,
    LifecycleRule,
    NoncurrentExpiration,
    Transition,
    VersionFacts,
    deletions_for_key,
    expiration_header,
    should_abort_upload,
    transitioned_class,
)

WRITTEN = datetime(2026, 1, 15, 10, 30, tzinfo=UTC)
DAY = 86_400
EXPIRES = LifecycleRule(rule_id="e", filter=LifecycleFilter(), expiration=Expiration(days=3))


def current(**more):
    return VersionFacts(**({"version_id": "v", "is_latest": True, "last_modified": WRITTEN} | more))


def old(version_id, seconds, **more):
    """Return a version that was replaced some seconds after it was written."""
    return VersionFacts(
        version_id=version_id,
        is_latest=False,
        last_modified=WRITTEN,
        became_noncurrent_at=WRITTEN + timedelta(seconds=seconds),
        **more,
    )


def due_actions(rule, *versions, seconds=0.0, day_seconds=10, key="logs/a", **more):
    now = WRITTEN + timedelta(seconds=seconds)
    found = deletions_for_key([rule], key, versions, now=now, day_seconds=day_seconds, **more)
    return [(act.kind, act.version_id) for act in found]


EXPIRED = [(DeletionKind.EXPIRE_CURRENT, "v")]


def test_object_expires_at_exact_age_with_shortened_day():
    assert due_actions(EXPIRES, current(), seconds=29.9) == []
    assert due_actions(EXPIRES, current(), seconds=30) == EXPIRED


def test_object_expires_at_next_midnight_with_real_day():
    last_second = datetime(2026, 1, 18, 23, 59, 59, tzinfo=UTC)
    midnight = datetime(2026, 1, 19, tzinfo=UTC)
    decide = [deletions_for_key([EXPIRES], "a", [current()], now=now, day_seconds=DAY)
              for now in (last_second, midnight)]  # fmt: skip
    assert [len(found) for found in decide] == [0, 1]
    assert decide[1][0].rule_id == "e"


def test_expiration_date_applies_from_that_date_on():
    rule = LifecycleRule(
        rule_id="d", prefix="", expiration=Expiration(date=WRITTEN + timedelta(seconds=5))
    )
    assert due_actions(rule, current(), seconds=4) == []
    assert due_actions(rule, current(), seconds=5) == EXPIRED


@pytest.mark.parametrize(
    ("chosen", "facts", "is_chosen"),
    [
        (LifecycleFilter(prefix="logs/"), {}, True),
        (LifecycleFilter(prefix="log2"), {}, False),
        (LifecycleFilter(tags=(("k", "v"),)), {"tags": {"k": "v", "other": ""}}, True),
        (LifecycleFilter(tags=(("k", "v"),)), {"tags": {"k": "w"}}, False),
        (LifecycleFilter(tags=(("k", "v"),)), {}, False),
        (LifecycleFilter(larger_than_bytes=10), {"size_bytes": 10}, False),
        (LifecycleFilter(larger_than_bytes=10), {"size_bytes": 11}, True),
        (LifecycleFilter(smaller_than_bytes=10), {"size_bytes": 10}, False),
        (LifecycleFilter(smaller_than_bytes=10), {"size_bytes": 9}, True),
    ],
)
def test_filter_requires_all_predicates_to_match(chosen, facts, is_chosen):
    rule = LifecycleRule(rule_id="f", filter=chosen, expiration=Expiration(days=1))
    assert due_actions(rule, current(**facts), seconds=100) == (EXPIRED if is_chosen else [])
    header = expiration_header(
        [rule], "logs/a", facts.get("tags", {}), facts.get("size_bytes", 0), WRITTEN
    )
    assert bool(header) == is_chosen


def test_old_noncurrent_versions_expire_except_newest_ones():
    rule = LifecycleRule(
        rule_id="n",
        filter=LifecycleFilter(),
        noncurrent_expiration=NoncurrentExpiration(days=1, newer_versions=1),
    )
    versions = [current(), old("3", 5), old("2", 4), old("1", 1)]
    gone = [(DeletionKind.DELETE_NONCURRENT, "2"), (DeletionKind.DELETE_NONCURRENT, "1")]
    assert due_actions(rule, *versions, seconds=13) == gone[1:]
    assert due_actions(rule, *versions, seconds=100) == gone
    # The same key in two parts.
    assert due_actions(rule, *versions[:2], seconds=100, is_whole=False) == []
    rest = due_actions(rule, *versions[2:], seconds=100, newer_noncurrent=1, is_whole=False)
    assert rest == gone


MARKER_ONLY = LifecycleRule(
    rule_id="m", filter=LifecycleFilter(), expiration=Expiration(expired_delete_marker=True)
)
GONE = [(DeletionKind.DELETE_MARKER, "v")]


def test_delete_marker_is_removed_when_no_versions_remain():
    marker = current(is_delete_marker=True)
    assert due_actions(MARKER_ONLY, marker) == GONE
    assert due_actions(MARKER_ONLY, marker, old("1", 1)) == []
    assert due_actions(MARKER_ONLY, marker, is_whole=False) == []
    assert due_actions(MARKER_ONLY, current()) == []


def test_expiration_days_also_removes_old_delete_markers():
    marker = current(is_delete_marker=True)
    assert due_actions(EXPIRES, marker, seconds=29) == []
    assert due_actions(EXPIRES, marker, seconds=30) == GONE
    assert due_actions(EXPIRES, marker, old("1", 1), seconds=1000) == []


def test_rule_with_size_filter_skips_delete_markers():
    rule = LifecycleRule(
        rule_id="s",
        filter=LifecycleFilter(smaller_than_bytes=10),
        expiration=Expiration(days=1),
    )
    assert due_actions(rule, current(is_delete_marker=True), seconds=1000) == []


def test_uploads_are_aborted_by_their_age_and_prefix():
    rules = [LifecycleRule(rule_id="a", prefix="logs/", abort_days=2)]
    tagged = [LifecycleRule(rule_id="a", filter=LifecycleFilter(larger_than_bytes=1), abort_days=2)]

    def decide(chosen, key, seconds):
        now = WRITTEN + timedelta(seconds=seconds)
        return should_abort_upload(chosen, key, WRITTEN, now=now, day_seconds=10)

    assert [decide(rules, "logs/a", seconds) for seconds in (19, 20)] == [False, True]
    assert not decide(rules, "other", 1000)
    assert not decide(tagged, "logs/a", 1000)


def test_expiration_header_names_earliest_expiry_and_rule():
    later = LifecycleRule(rule_id="later", prefix="", expiration=Expiration(days=30))
    first = LifecycleRule(rule_id="a b/ü", prefix="", expiration=Expiration(days=3))
    value = expiration_header([later, first], "a", {}, 0, WRITTEN)
    assert value == ('expiry-date="Mon, 19 Jan 2026 00:00:00 GMT", rule-id="a%20b%2F%C3%BC"')
    assert "10:30:30" in expiration_header([first], "a", {}, 0, WRITTEN, day_seconds=10)
    assert expiration_header([MARKER_ONLY], "a", {}, 0, WRITTEN) == ""


def test_expiration_header_is_capped_at_year_9999():
    rule = LifecycleRule(rule_id="r", prefix="", expiration=Expiration(days=2**31 - 1))
    assert "Dec 9999" in expiration_header([rule], "a", {}, 0, WRITTEN)


def test_latest_due_transition_sets_storage_class():
    rule = LifecycleRule(
        rule_id="t",
        filter=LifecycleFilter(),
        transitions=(
            Transition(storage_class="STANDARD_IA", days=1),
            Transition(storage_class="GLACIER", days=3),
        ),
        noncurrent_transitions=(
            Transition(storage_class="DEEP_ARCHIVE", days=1, newer_versions=1),
        ),
    )

    def label(facts, seconds, newer=0):
        now = WRITTEN + timedelta(seconds=seconds)
        return transitioned_class(
            [rule], "a", facts, now=now, day_seconds=10, newer_noncurrent=newer
        )

    found = [label(current(), seconds) for seconds in (9, 10, 29, 30)]
    assert found == ["", "STANDARD_IA", "STANDARD_IA", "GLACIER"]
    assert label(old("1", 5), 100) == ""
    assert [label(old("1", 5), seconds, newer=1) for seconds in (14, 15)] == ["", "DEEP_ARCHIVE"]
