"""Records which events of each writer this node has applied. All of it needs a transaction."""

import json
from collections.abc import Collection, Mapping

from django.conf import settings

from replication.log.core.applied_sequences import AppliedRanges
from replication.models import AppliedActor
from rs3gw.common import clock, database

# Unlike the lock of a row, it also holds for a writer that has no row yet.
_LOCK = "SELECT pg_advisory_xact_lock(actor) FROM unnest(%s::bigint[]) AS actor"
_LOAD = "SELECT actor, frontier, islands FROM replication_appliedactor WHERE actor IN ({marks})"
_SAVE = (
    "INSERT INTO replication_appliedactor AS known (actor, frontier, islands, is_remote, region, "
    "settled, events_applied, last_applied_at) VALUES (%s, %s, %s, %s, %s, 0, %s, %s) "
    "ON CONFLICT (actor) DO UPDATE SET frontier = excluded.frontier, islands = excluded.islands, "
    "events_applied = known.events_applied + excluded.events_applied, "
    "last_applied_at = COALESCE(excluded.last_applied_at, known.last_applied_at), "
    "is_remote = known.is_remote OR excluded.is_remote, "
    "region = CASE WHEN excluded.is_remote THEN excluded.region ELSE known.region END"
)
_NOTE_SETTLED = (
    "UPDATE replication_appliedactor SET settled = %s "
    "WHERE actor = %s AND is_remote AND settled < %s"
)


def lock_and_load(actors: Collection[int]) -> dict[int, AppliedRanges]:
    """Return the applied ranges of these writers, which nobody else changes until the commit."""
    if not actors:
        return {}
    ordered = sorted(actors)
    # SQLite has one writer at a time anyway.
    if database.thread_connection().vendor == "postgresql":
        database.execute(_LOCK, (ordered,))
    statement = _LOAD.format(marks=", ".join(["%s"] * len(ordered)))
    ranges = dict.fromkeys(ordered, AppliedRanges())
    for actor, frontier, islands in database.fetch_all(statement, ordered):
        found = () if islands == "[]" else tuple(map(tuple, json.loads(islands)))
        ranges[actor] = AppliedRanges(frontier, found)
    return ranges


def save(
    ranges: Mapping[int, AppliedRanges],
    new: Mapping[int, set[int]],
    regions: Mapping[int, str],
    settled: Mapping[int, int],
) -> dict[int, int]:
    """Add the `new` numbers of each writer to its earlier `ranges`, and return the frontiers.

    A writer of another region gets a row even if nothing of it was applied: its region may ask.

    Args:
        settled: The numbers up to which such writers have nothing left to send.
    """
    frontiers = {actor: before.frontier for actor, before in ranges.items()}
    # In one order, so that two batches cannot wait for each other's rows.
    for actor in sorted({*ranges, *settled}):
        is_remote = actor in regions and regions[actor] != settings.RS3GW_REGION
        if (seqs := new.get(actor, set())) or is_remote:
            applied = ranges[actor].add_all(seqs)
            frontiers[actor] = applied.frontier
            values = (
                actor,
                applied.frontier,
                json.dumps(applied.islands) if applied.islands else "[]",
                is_remote,
                regions[actor] if is_remote else "",
                len(seqs),
                clock.utcnow() if seqs else None,
            )
            database.execute(_SAVE, values)
        if actor in settled:
            database.execute(_NOTE_SETTLED, (settled[actor], actor, settled[actor]))
    return frontiers


def close_gap(actor: int, low: int, high: int) -> None:
    """Count a writer's events that will never arrive as applied."""
    ranges = lock_and_load([actor])[actor].add_through(low, high)
    AppliedActor.objects.update_or_create(actor=actor, defaults=ranges.to_json())
