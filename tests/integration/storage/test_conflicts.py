"""Every node ends with the same conflict records, and losing values are kept for a while.

Three nodes write one key; their writes are merged here in random orders. The records must be the
same after each, and the same as when the writes replicate without delay.
"""

import random
from dataclasses import replace
from itertools import permutations

import pytest
from django.db import transaction

from rs3gw.common import clock, hlc
from rs3gw.storage import (
    commit,
    conflict_strategies,
    conflicts,
    listing,
    rows,
    selectors,
    version_attributes,
    versions,
)
from rs3gw.storage.core.attribute_merging import Attribute
from rs3gw.storage.core.conflict_ids import entry_from_json, entry_to_json
from rs3gw.storage.core.conflict_winner import make_strategy
from rs3gw.storage.core.objects import Entry, ObjectHeaders, ResolvedConflict
from rs3gw.storage.core.siblings import Stamp, causal_context, conflicting_values, join
from rs3gw.storage.disks import body_references
from rs3gw.storage.models import (
    Bucket,
    ConflictCount,
    ConflictRecord,
    ConflictState,
    ConflictValue,
    KeptBody,
    ObjectVersion,
)
from tests.helpers import collector

BASE_MS = clock.now_ms() - 60_000
FIRST, MERGE, LARGEST = (
    make_strategy(*values).to_text()
    for values in (("first_write_wins",), ("vector_clock_merge",), ("custom", "largest"))
)


def entry_of(bucket, actor, seq, ms, *, follows=(), **values):
    """Return a write of another node that had seen what some others left."""
    state = ()
    for earlier in sorted(follows, key=lambda e: e.hlc):
        state = join(state, versions.sibling_of(earlier)).siblings
    writes = tuple(s.stamp for s in conflicting_values(state))
    values = {"size_bytes": ms, "sha256": f"{actor:032x}{seq:032x}", "etag": "e", **values}
    return Entry(
        bucket_id=bucket.pk,
        key="k",
        actor=actor,
        seq=seq,
        hlc=hlc.pack(BASE_MS + ms),
        context=causal_context(state),
        settles=ResolvedConflict(writes=writes) if writes else None,
        last_modified=clock.from_ms(BASE_MS + ms),
        **values,
    )


def merge_entries(*entries):
    for entry in entries:
        commit.run(lambda entry=entry: versions.merge_entry(entry, inline=None))


def history(bucket, rng):
    """Return writes of three nodes, each after the writes that its node had received."""
    writes = []
    known = {1: [], 2: [], 3: []}
    for _ in range(rng.randint(3, 7)):
        actor = rng.choice([1, 2, 3])
        if writes and rng.random() < 0.5:
            # Whoever hears of a write hears of what its writer knew, as lanes bring it.
            known[actor] = list(writes[: rng.randint(1, len(writes))])
        values = {"is_tombstone": True, "sha256": "", "size_bytes": 0} if rng.random() < 0.2 else {}
        seq = 1 + sum(w.actor == actor for w in writes)
        own = [w for w in writes if w.actor == actor and w not in known[actor]]
        write = entry_of(bucket, actor, seq, len(writes) + 1, follows=known[actor] + own, **values)
        writes.append(write)
        known[actor].append(write)
    return writes


def records():
    """Return all records as another node would show them.

    Only of a settled conflict may a value be missing: one that was replaced here before anybody
    here knew that it was in a conflict elsewhere.
    """
    missing = ConflictValue.objects.filter(entry__isnull=True)
    assert not missing.filter(record__is_standing=True).exists()
    return sorted(
        (
            record.identity,
            record.state,
            record.is_standing,
            record.settled_order,
            record.detected_at,
            [(value.actor, value.seq) for value in record.values.all()],
            (record.winner_actor, record.winner_seq) if record.is_standing else None,
        )
        for record in ConflictRecord.objects.all()
    )


def latest_flags():
    return list(ObjectVersion.objects.order_by("actor", "seq").values_list("actor", "is_latest"))


class Rollback(Exception):
    """Raised to roll back a transaction."""


def state_after(writes):
    try:
        with transaction.atomic():
            merge_entries(*writes)
            found = records(), latest_flags()
            raise Rollback
    except Rollback:
        return found


@pytest.mark.parametrize("rule", ["", FIRST, MERGE, LARGEST])
def test_conflict_records_are_independent_of_arrival_order(bucket, rule):
    Bucket.objects.update(resolution=rule, resolution_in_force=rule)
    seen = set()
    for seed in range(25):
        rng = random.Random(seed)
        writes = history(bucket, rng)
        expected = state_after(writes)
        seen |= {(record[1], record[2]) for record in expected[0]}
        for _ in range(3):
            delivered = writes + rng.choices(writes, k=2)
            rng.shuffle(delivered)
            assert state_after(delivered) == expected, seed
    assert len(seen) == 2


def test_bucket_strategy_selects_conflict_winner(bucket):
    one = entry_of(bucket, 1, 1, 30)
    two = entry_of(bucket, 2, 1, 20, size_bytes=99)
    for rule, winner in (("", 1), (FIRST, 2), (MERGE, 1), (LARGEST, 2)):
        Bucket.objects.update(resolution=rule)
        bucket.refresh_from_db()
        for order in ([one, two], [two, one]):
            with transaction.atomic():
                merge_entries(*order)
                assert selectors.find_entry(bucket, "k").actor == winner, rule
                assert selectors.find_version(bucket, "k", "null").actor == winner, rule
                (entry,) = listing.list_versions(bucket=bucket).entries
                assert entry.actor == winner, rule
                transaction.set_rollback(True)


def test_concurrent_versions_are_recorded_as_conflict(bucket):
    Bucket.objects.update(resolution=FIRST)
    old = entry_of(bucket, 1, 1, 1, version_id="v0")
    early = entry_of(bucket, 1, 2, 2, version_id="v1", follows=[old])
    late = entry_of(bucket, 2, 1, 3, version_id="v2", follows=[old])
    merge_entries(late, old, early)
    assert selectors.find_entry(bucket, "k").version_id == "v1"
    record = ConflictRecord.objects.get()
    assert [value.actor for value in record.values.all()] == [1, 2]
    purge = entry_of(bucket, 3, 1, 9, version_id="v0", is_tombstone=True)
    merge_entries(replace(purge, context=causal_context([versions.sibling_of(old)])))
    assert ConflictRecord.objects.get().is_standing


def test_merge_strategy_combines_metadata_and_tags(bucket):
    Bucket.objects.update(resolution=MERGE)
    bucket.refresh_from_db()
    labels = ObjectHeaders(metadata={"a": "1", "b": "1"}, tags={"x": "1"})
    others = ObjectHeaders(metadata={"b": "2"}, tags={"y": "2"})
    merge_entries(
        entry_of(bucket, 1, 1, 1, headers=labels), entry_of(bucket, 2, 1, 2, headers=others)
    )
    found = selectors.find_entry(bucket, "k")
    assert found.actor == 2
    assert found.headers.metadata == {"a": "1", "b": "2"}
    assert found.headers.tags == {"x": "1", "y": "2"}
    # What is stored stays as it was written, for the next value to be merged with.
    (stored,) = rows.read_entries([found.row_id])
    assert stored.headers.metadata == {"b": "2"}
    assert ConflictRecord.objects.get().state == ConflictState.OPEN


def test_losing_value_survives_overwrite_and_garbage_collection(bucket, put, settings):
    settings.RS3GW_INLINE_BODY_MAX_BYTES = 0
    mine = put("k", b"mine")
    merge_entries(entry_of(bucket, 7, 1, 1))
    later = put("k", b"later")
    assert {stamp.actor for stamp in later.settles.writes} == {mine.actor, 7}
    record = ConflictRecord.objects.get()
    assert (record.is_standing, record.state) == (False, ConflictState.AUTO)
    far = clock.now() + 10**6
    for _ in range(2):
        collector.collect(now=far, grace_seconds=0)
    assert body_references.is_referenced(mine.sha256)
    kept = {value.actor: conflicts.read_entry(value) for value in record.values.all()}
    assert (kept[mine.actor].sha256, kept[mine.actor].etag) == (mine.sha256, mine.etag)
    settings.RS3GW_CONFLICT_RETENTION_SECONDS = 0
    assert commit.run(conflicts.delete_expired) == 1
    assert not KeptBody.objects.exists()
    assert not body_references.is_referenced(mine.sha256)


def test_conflict_strategy_change_applies_to_existing_conflicts(bucket, monkeypatch):
    monkeypatch.setattr(versions, "BATCH_ROWS", 2)
    for number in range(5):
        pair = entry_of(bucket, 1, number + 1, 1), entry_of(bucket, 2, number + 1, 2)
        merge_entries(*(replace(entry, key=f"k{number}") for entry in pair))
    Bucket.objects.update(resolution=FIRST)
    assert versions.apply_strategies() == 5
    bucket.refresh_from_db()
    assert bucket.resolution_in_force == FIRST
    assert {selectors.find_entry(bucket, f"k{n}").actor for n in range(5)} == {1}
    assert versions.apply_strategies() == 0


def test_conflicting_value_arriving_after_resolution_is_kept(bucket):
    pair = entry_of(bucket, 1, 1, 1), entry_of(bucket, 2, 1, 2)
    decision = entry_of(bucket, 3, 1, 9, follows=pair)
    decision = replace(decision, settles=replace(decision.settles, by="anna"))
    merge_entries(pair[0], decision)
    record = ConflictRecord.objects.get()
    assert (record.state, record.settled_by) == (ConflictState.RESOLVED, "anna")
    assert [value.entry is not None for value in record.values.all()] == [True, False]
    merge_entries(pair[1])
    kept = [conflicts.read_entry(value).sha256 for value in record.values.all()]
    assert kept == [entry.sha256 for entry in pair]
    assert all(body_references.is_referenced(sha256) for sha256 in kept)


def test_conflicts_are_counted_once(bucket):
    merge_entries(entry_of(bucket, 1, 1, 1), entry_of(bucket, 2, 1, 2), entry_of(bucket, 3, 1, 3))
    count = ConflictCount.objects.get()
    assert (count.strategy, count.detected, count.resolved) == ("last_write_wins", 1, 1)
    Bucket.objects.update(resolution=MERGE)
    pair = entry_of(bucket, 4, 1, 1), entry_of(bucket, 5, 1, 2)
    merge_entries(*(replace(entry, key="other") for entry in pair))
    count = ConflictCount.objects.get(strategy="vector_clock_merge")
    assert (count.detected, count.resolved) == (1, 0)
    merge_entries(replace(entry_of(bucket, 4, 2, 9, follows=pair), key="other"))
    count.refresh_from_db()
    assert (count.detected, count.resolved) == (1, 1)


def test_missing_resolver_falls_back_to_last_write_and_reports_error(bucket):
    rule = '{"strategy":"custom","resolver":"shop.cheapest","version":"3"}'
    Bucket.objects.update(resolution=rule)
    merge_entries(entry_of(bucket, 1, 1, 1), entry_of(bucket, 2, 1, 2))
    record = ConflictRecord.objects.get()
    assert (record.state, record.winner_actor) == (ConflictState.OPEN, 2)
    assert "RS3GW_CONFLICT_RESOLVERS" in record.error
    assert ConflictCount.objects.get().errors == 1


def cheapest(found):
    prices = [value.metadata.get("price", "9") for value in found]
    return min(range(len(found)), key=lambda i: (prices[i], found[i].order))


def endless(found):
    while True:
        pass


def test_custom_resolver_selects_winner(bucket, settings):
    settings.RS3GW_CONFLICT_RESOLVERS = [f"{__name__}.cheapest", f"{__name__}.endless"]
    strategy = conflict_strategies.validate_strategy(
        make_strategy("custom", f"{__name__}.cheapest")
    )
    assert strategy.version == "1"
    Bucket.objects.update(resolution=strategy.to_text())
    cheap = ObjectHeaders(metadata={"price": "1"})
    merge_entries(entry_of(bucket, 1, 1, 1, headers=cheap), entry_of(bucket, 2, 1, 2))
    assert selectors.find_entry(bucket, "k").actor == 1
    with pytest.raises(conflict_strategies.UnknownResolver, match="more than 50000 steps"):
        conflict_strategies.validate_strategy(make_strategy("custom", f"{__name__}.endless"))


def test_entry_round_trips_through_json(bucket):
    entry = entry_of(bucket, 1, 1, 1, headers=ObjectHeaders(tags={"a": "b"}, owner="anna"))
    again = entry_from_json(entry_to_json(entry), bucket.pk, entry.last_modified)
    assert again == replace(entry, is_latest=False)
    assert Stamp(1, 1, entry.hlc) == versions.sibling_of(again).stamp


@pytest.mark.parametrize("version_ids", [("null",) * 3, ("a", "b", "c")])
def test_overwritten_conditional_writes_wait_for_a_person_in_any_order(bucket, version_ids):
    headers = ObjectHeaders(cause="condition")
    rivals = [entry_of(bucket, n, 1, n, headers=headers, version_id=version_ids[n]) for n in (1, 2)]
    later = entry_of(bucket, 3, 1, 3, follows=rivals, version_id=version_ids[0])
    for order in permutations([*rivals, later]):
        [(_, state, is_standing, *_)], _ = state_after(order)
        assert (state, is_standing) == (ConflictState.OPEN, False)


def expiry_of(bucket, version, **values):
    headers = ObjectHeaders(cause="expiry")
    return entry_of(
        bucket, 1, 2, 9, follows=[version], is_tombstone=True, sha256="", headers=headers, **values
    )


@pytest.mark.parametrize("rule", ["", FIRST, MERGE, LARGEST, "of a later release"])
def test_expiry_loses_against_an_earlier_concurrent_write_in_any_order(bucket, rule):
    Bucket.objects.update(resolution=rule)
    old = entry_of(bucket, 1, 1, 1)
    for order in permutations(
        [old, entry_of(bucket, 2, 1, 2, follows=[old]), expiry_of(bucket, old)]
    ):
        assert state_after(order)[1] == [(1, False), (2, True)]


@pytest.mark.parametrize(
    ("name", "value", "is_kept"),
    [
        ("legal_hold", {"hold": "ON"}, True),
        ("retention", {"mode": "COMPLIANCE", "until": "2999-01-01T00:00:00.000Z"}, True),
        ("retention", {"mode": "COMPLIANCE", "until": "2001-01-01T00:00:00.000Z"}, False),
        ("tagging", {"seen": "yes"}, False),
    ],
)
def test_version_is_kept_if_its_expiry_has_missed_a_lock(bucket, name, value, is_kept):
    merge_entries(old := entry_of(bucket, 1, 1, 1, version_id="v"))
    change = Attribute(name, value, Stamp(2, 1, old.hlc + 1))
    commit.run(lambda: version_attributes.write(version_attributes.VersionDot(1, 1), change))
    merge_entries(expiry_of(bucket, old, version_id="v"))
    assert ConflictRecord.objects.filter(state=ConflictState.OPEN).exists() == is_kept
    assert KeptBody.objects.filter(sha256=old.sha256).exists() == is_kept
