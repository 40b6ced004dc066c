"""Spares the disks when somebody checks that many bodies exist. Never drop a copy on this word.

Each function returns the bodies for which disks must still be asked: those that no table vouches
for, and a sample. Over all bodies of the region, that sample has a fixed size.
"""

import hashlib
import zlib
from collections.abc import Collection

from replication.models import RegionBody
from rs3gw.bodies import body_queue, copy_counts
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.copy_tally import Tally, total_of
from rs3gw.common import clock, database
from rs3gw.storage.disks import body_locations
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.selectors import total_usage

SAMPLE_BODIES = 1000
_HERE = (
    "SELECT column1, (SELECT length(data) FROM storage_inlinebody WHERE sha256 = column1), "
    "l.size_bytes, l.disk, (SELECT kind FROM replication_healingitem WHERE sha256 = column1) "
    "FROM {keys} wanted LEFT JOIN storage_bodylocation l ON l.sha256 = column1"
)


def perhaps_nowhere(bodies: Collection[Body]) -> set[Body]:
    """Return those that may be on no running member."""
    if not bodies:
        return set()
    tally = copy_counts.tally()
    return _not_counted_elsewhere(set(bodies) - _recorded_here(bodies), tally) | _sample(
        bodies, tally
    )


def perhaps_not_elsewhere(bodies: Collection[Body]) -> set[Body]:
    """Return those that may be unreadable without this node's first whole copy."""
    if not bodies:
        return set()
    tally = copy_counts.tally()
    return _not_counted_elsewhere(bodies, tally) | _sample(bodies, tally)


def sample_of_region() -> list[Body]:
    """Return some bodies of objects from each of the disks' directories, other ones each day."""
    needed = RegionBody.objects.filter(is_needed=True, had_object=True).order_by("sha256")
    bodies = needed.values_list("sha256", "size_bytes")
    if len(first := list(bodies[: SAMPLE_BODIES + 1])) <= SAMPLE_BODIES:
        return first
    offset = hashlib.sha256(str(clock.utcnow().date()).encode()).hexdigest()
    runs = (bodies.filter(sha256__gte=f"{prefix:02x}{offset}") for prefix in range(256))
    return [body for run in runs for body in run[: SAMPLE_BODIES // 256 + 1]]


def _recorded_here(bodies: Collection[Body]) -> set[Body]:
    working, found = body_locations.working_ids(), set()
    for names in body_queue.batches([name for name, _ in bodies]):
        for name, inline_bytes, file_bytes, disk, step in database.fetch_for_each(_HERE, names, ()):
            if step not in ("check", "fetch"):
                found.add((name, file_bytes if disk in working else inline_bytes))
    return found


def _not_counted_elsewhere(bodies: Collection[Body], tally: Tally) -> set[Body]:
    reliable = tally.live.difference(tally.doubtful)
    has_others = tally.node_copies or reliable - {tally.own}
    groups = copy_counts.nodes_with([name for name, _ in bodies]) if has_others else {}
    counted = {
        name
        for name, group in groups.items()
        if holdings.failures_to_lose(group - {tally.own}, reliable)[0]
    }
    return {body for body in bodies if body[0] not in counted}


def _sample(bodies: Collection[Body], tally: Tally) -> set[Body]:
    """It shows a folder that was emptied by hand, and is another one each day."""
    total = total_of([*tally.groups.values(), *tally.under_way.values()]).bodies
    if tally.own in tally.unknown:
        total = max(total, total_usage()[0])
    step, day = total // SAMPLE_BODIES + 1, clock.utcnow().toordinal()
    return {body for body in bodies if (zlib.crc32(body[0].encode()) + day) % step == 0}
