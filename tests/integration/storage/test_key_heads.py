"""The heads of a key give the same answers as all its values, after any history."""

import random
from dataclasses import replace

import pytest

from rs3gw.common.vector_clock import EMPTY_CLOCK
from rs3gw.storage import key_heads, rows, selectors, versions
from rs3gw.storage.core import siblings
from rs3gw.storage.core.copy_wanted import encode_placing
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.core.version_at_time import versions_visible_since
from rs3gw.storage.models import ObjectVersion


def random_history(rng, bucket, length):
    """Return changes of three writers that hear of each other now and then."""
    seen = dict.fromkeys((11, 22, 33), EMPTY_CLOCK)
    changes = []
    for number in range(1, length + 1):
        actor, kind = rng.choice(list(seen)), rng.random()
        if rng.random() < 0.3:
            seen[actor] = seen[actor].merge(rng.choice(list(seen.values())))
        entry = Entry(
            bucket_id=bucket.pk,
            key="k",
            version_id="null" if rng.random() < 0.1 else f"v{number}",
            actor=actor,
            seq=number,
            hlc=number,
            context=seen[actor],
            is_delete_marker=kind < 0.2,
        )
        if changes and kind > 0.6:
            # Mostly a recent version, whose delete uncovers older ones.
            target = rng.choice(changes[-6:] if rng.random() < 0.7 else changes)
            entry = replace(entry, version_id=target.version_id, is_tombstone=kind < 0.95)
        changes.append(entry)
        if not entry.is_tombstone and rng.random() < 0.15:
            is_marker = entry.version_id != "null" and rng.random() < 0.7
            removed = replace(entry, is_delete_marker=is_marker, is_tombstone=not is_marker)
            changes.append(replace(removed, placing=encode_placing(number, is_here=False)))
        seen[actor] = seen[actor].with_dot(actor, number)
    return changes


def first_write(values):
    return min(values, key=lambda value: value.stamp.order_key())


def answers(values):
    return (
        siblings.latest(values),
        siblings.latest(values, first_write),
        siblings.conflicting_values(values),
        siblings.causal_context(values),
    )


def shown_at(values, until):
    best = siblings.latest([v for v in values if v.stamp.hlc <= until or v.is_tombstone])
    return None if best is None or best.is_delete() else best


@pytest.mark.parametrize("seed", range(12))
def test_heads_decide_like_all_values(bucket, seed):
    rng = random.Random(seed)
    changes = random_history(rng, bucket, 45)
    delay = rng.choice((1, 10, 100))
    for change in sorted(changes, key=lambda change: change.seq + rng.uniform(0, delay)):
        versions.merge_entry(change, inline=None)
        values = rows.read_siblings(bucket.pk, "k")
        assert [value for value in values if value.is_latest] == [siblings.latest(values)]
        assert answers(key_heads.read_heads(bucket.pk, "k")) == answers(values)

        named = rng.choice(values).version_id
        heads = key_heads.read_heads(bucket.pk, "k", [named])
        assert answers(heads) == answers(values)
        rest = [[v for v in some if v.version_id != named] for some in (heads, values)]
        assert answers(rest[0])[:3] == answers(rest[1])[:3]

        until = rng.randrange(46)
        heads = key_heads.read_heads(bucket.pk, "k", [named], until_hlc=until)
        assert shown_at(heads, until) == shown_at(values, until)
        is_kept = [named in versions_visible_since(some, until) for some in (heads, values)]
        assert is_kept[0] == is_kept[1]


def test_newest_entries_of_key_are_sorted_across_writers(bucket):
    for change in random_history(random.Random(0), bucket, 60):
        versions.merge_entry(change, inline=None)
    expected = list(ObjectVersion.objects.order_by("-hlc").values_list("pk", flat=True))
    for limit in (1, 10, 100):
        found = key_heads.newest_entries_of_key(bucket.pk, "k", limit)
        assert [entry.row_id for entry in found] == expected[:limit]
    [latest] = selectors.newest_entries(bucket, ["k", "other"]).values()
    assert latest.row_id == ObjectVersion.objects.get(is_latest=True).pk
