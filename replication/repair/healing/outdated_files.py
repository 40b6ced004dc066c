"""Releases the unknown files of disks that were taken over, if no lost object can need them.

That is so if a member saw their objects go, or if the members have every write that was
acknowledged at their time. Any other file stays on the list: it may be the only trace of a write
that the lost index had told nobody.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cluster import selectors as cluster
from cluster.rpc import call_many
from replication.repair.healing import majority_writes
from rs3gw.bodies import body_requests
from rs3gw.bodies.census import deleted_bodies
from rs3gw.bodies.census.deleted_bodies import DELETED_BODIES, IN_USE
from rs3gw.common import clock, process_state
from rs3gw.storage.core import pieces
from rs3gw.storage.disks import body_locations, disk_list, unknown_files
from rs3gw.storage.disks.body_references import is_referenced
from rs3gw.storage.models import UnknownFile

TURN_SECONDS = 1.0
RETRY_SECONDS = 30.0
# A piece may be finished just after its object was deleted. A later file is from a new write.
LATE_FILE_MS = 10_000


@dataclass(slots=True)
class _Pass:
    after: str = ""
    due_at: float = 0.0
    must_repeat: bool = False
    is_done: bool = False


# The present pass through the list, by the disks and the members that it is for.
_passes: dict[object, _Pass] = process_state.resettable({})


def take_turn() -> None:
    """Go through the list once after disks were taken, and again when another member answers."""
    taken_ms = {
        disk.id: disk.taken_ms
        for disk in disk_list.all_disks()
        if disk.is_indexed and disk.taken_ms > clock.now_ms() - deleted_bodies.KEPT_MS
    }
    if not taken_ms or len(cluster.snapshot().rows) < 2 or not cluster.has_vote():
        return
    subject = (*taken_ms.items(), *(node.node_id for node in cluster.routable()))
    if subject not in _passes:
        _passes.clear()
    now, ends_at = _passes.setdefault(subject, _Pass()), clock.monotonic() + TURN_SECONDS
    listed = unknown_files.waiting().filter(store=unknown_files.FOLDERS).order_by("name")
    while not now.is_done and now.due_at <= clock.monotonic() < ends_at:
        if page := list(listed.filter(name__gt=now.after)[: unknown_files.BATCH_ROWS]):
            now.must_repeat |= not _review(page, taken_ms)
            now.after = page[-1].name
        else:
            unknown_files.wake_deletes()
            due_at = clock.monotonic() + RETRY_SECONDS
            now = _passes[subject] = _Pass(due_at=due_at, is_done=not now.must_repeat)


def _review(page: Sequence[UnknownFile], taken_ms: Mapping[str, int]) -> bool:
    """Take the files off the list that are explained; return False if more may be soon."""
    hashes = sorted({pieces.hash_of(row.name) for row in page})
    peers = body_requests.reachable_peers()
    replies = call_many(peers, DELETED_BODIES, hashes)
    proven = majority_writes.ask_witnesses()
    if replies.errors or proven is None:
        return False
    answers = [deleted_bodies.times_of(hashes), *replies.answers.values()]
    disks = body_locations.disks_of([row.name for row in page])
    # A restored region has forgotten whatever used the same bytes after its backup.
    restored_ms = cluster.snapshot().removals.restored_ms
    explained, is_final = [], True
    for row in page:
        sha256, written_ms = pieces.hash_of(row.name), clock.to_ms(row.written_at)
        times_ms = [answer[sha256] for answer in answers if sha256 in answer]
        came_with_disk = restored_ms < written_ms <= taken_ms.get(disks.get(row.name, ""), 0)
        was_deleted = times_ms and written_ms <= max(times_ms) + LATE_FILE_MS
        if is_referenced(sha256):
            explained.append(row.name)
        elif IN_USE in times_ms:
            is_final = False
        elif came_with_disk and (was_deleted or proven.covers(written_ms)):
            explained.append(row.name)
    unknown_files.forget(explained)
    return is_final
