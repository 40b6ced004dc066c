"""Records which replicated events this node has applied, so that no event is applied twice.

An event is the record of one change. It is identified by its writer and by a sequence number that
the writer counts up. A writer is a node that makes changes; the code calls its numeric ID `actor`.

Events can arrive out of order. So the table `AppliedActor` has, for each writer, a *frontier* (all
numbers up to it are applied) and *islands* (ranges of applied numbers above the frontier). After
the events 1, 2, 3, 7 and 8, the frontier is 3, and the only island is (7, 8).

A writer is *remote* if it belongs to another region, that is, to another cluster. A region may send
only some of a writer's events, so the frontier of a remote writer can stay behind for good. The
column `settled` therefore has the number up to which no more of its events are going to arrive.
The module `member_progress` reads that column.

For each batch of events, `applier` calls `lock_and_load`, applies the events that are new, and
calls `save`, all in one transaction. These two functions use raw SQL because they run so often.
"""

import json
from collections.abc import Collection, Mapping

from django.conf import settings

from replication.log.core.applied_sequences import AppliedRanges
from replication.models import AppliedActor
from rs3gw.common import clock, database

# Locks writers until the transaction ends. Unlike a row lock, an advisory lock also works for a
# writer that has no row yet.
_LOCK = "SELECT pg_advisory_xact_lock(actor) FROM unnest(%s::bigint[]) AS actor"
_LOAD = (
    "SELECT actor, frontier, islands FROM replication_appliedactor WHERE actor IN ({placeholders})"
)
# Inserts a writer's row, or updates it. The given `events_applied` is added to the stored count. A
# writer that was once marked as remote stays remote.
_SAVE = (
    "INSERT INTO replication_appliedactor AS known (actor, frontier, islands, is_remote, region, "
    "settled, events_applied, last_applied_at) VALUES (%s, %s, %s, %s, %s, 0, %s, %s) "
    "ON CONFLICT (actor) DO UPDATE SET frontier = excluded.frontier, islands = excluded.islands, "
    "events_applied = known.events_applied + excluded.events_applied, "
    "last_applied_at = COALESCE(excluded.last_applied_at, known.last_applied_at), "
    "is_remote = known.is_remote OR excluded.is_remote, "
    "region = CASE WHEN excluded.is_remote THEN excluded.region ELSE known.region END"
)
# Increases `settled` of a remote writer, and never decreases it.
_RAISE_SETTLED = (
    "UPDATE replication_appliedactor SET settled = %s "
    "WHERE actor = %s AND is_remote AND settled < %s"
)


def lock_and_load(actors: Collection[int]) -> dict[int, AppliedRanges]:
    """Lock these writers until the commit, and return the applied sequence numbers of each.

    A writer without a row gets empty ranges.
    """
    if not actors:
        return {}
    # The locks are taken in sorted order, so that two concurrent batches cannot deadlock.
    ordered = sorted(actors)
    # SQLite needs no lock, because it runs only one writing transaction at a time.
    if database.thread_connection().vendor == "postgresql":
        database.execute(_LOCK, (ordered,))
    statement = _LOAD.format(placeholders=", ".join(["%s"] * len(ordered)))
    # `AppliedRanges` is immutable, so all writers can share the empty one.
    ranges = dict.fromkeys(ordered, AppliedRanges())
    for actor, frontier, islands_json in database.fetch_all(statement, ordered):
        # Most writers have no islands, and then nothing needs parsing.
        islands = () if islands_json == "[]" else tuple(map(tuple, json.loads(islands_json)))
        ranges[actor] = AppliedRanges(frontier, islands)
    return ranges


def save(
    ranges: Mapping[int, AppliedRanges],
    new: Mapping[int, set[int]],
    regions: Mapping[int, str],
    settled: Mapping[int, int],
) -> dict[int, int]:
    """Store the newly applied sequence numbers, and return the frontier of each writer.

    A writer of another region gets a row even if none of its events was applied, because its region
    may later ask which of them this node has.

    Args:
        ranges: The result of `lock_and_load`.
        new: The sequence numbers that were applied just now, by writer.
        regions: The name of each writer's region, for writers in `ranges`. A writer that is left
            out counts as a writer of this region.
        settled: New values for the column `settled`, by remote writer. A writer that is not in
            `ranges` gets its value only if it already has a row.
    """
    frontiers = {actor: before.frontier for actor, before in ranges.items()}
    # The rows are written in sorted order, so that two concurrent batches cannot deadlock.
    for actor in sorted({*ranges, *settled}):
        is_remote = actor in regions and regions[actor] != settings.RS3GW_REGION
        new_numbers = new.get(actor, set())
        if new_numbers or is_remote:
            applied = ranges[actor].add_all(new_numbers)
            frontiers[actor] = applied.frontier
            islands_json = json.dumps(applied.islands) if applied.islands else "[]"
            region = regions[actor] if is_remote else ""
            # None leaves the row's `last_applied_at` unchanged.
            applied_at = clock.utcnow() if new_numbers else None
            database.execute(
                _SAVE,
                (
                    actor,
                    applied.frontier,
                    islands_json,
                    is_remote,
                    region,
                    len(new_numbers),
                    applied_at,
                ),
            )
        if actor in settled:
            database.execute(_RAISE_SETTLED, (settled[actor], actor, settled[actor]))
    return frontiers


def close_gap(actor: int, low: int, high: int) -> None:
    """Count a writer's events from `low` through `high` as applied, without applying them.

    This is for events that this node must not wait for, such as those whose changes it has got by
    copying another node's database when it joined. Call this inside a transaction.
    """
    ranges = lock_and_load([actor])[actor].add_through(low, high)
    AppliedActor.objects.update_or_create(actor=actor, defaults=ranges.to_json())
