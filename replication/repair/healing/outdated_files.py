"""Lets garbage collection delete the leftover files on a used disk that this node has taken over.

When a node takes over a used disk, such as that of a dead node, it finds files that no object in
its index (its database of objects) refers to. Each file is a copy or an erasure-coded piece of a
"body", the bytes of an object, and has the body's SHA-256 in its name. Most of these files are left
over from deleted objects. But some may be the only copies of objects that the index has lost, so
`unknown_files` puts them all on a list that protects them from garbage collection.

The background task `run_disk_jobs` calls `take_turn`, which asks the other members (the nodes of
this cluster, or "region") about the listed files. A file is taken off the list in three cases:

1. An object refers to the file again, so the file no longer needs the list's protection.
2. A member has seen the file's object being deleted (`deleted_bodies`).
3. No member knows an object for the file, and the members can prove that they have lost no
   acknowledged write from the time when the file was written (`majority_writes`).

Cases 2 and 3 apply only to a file that was already on the disk when the node took the disk over.
Any other file stays on the list until a person releases it.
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

# For how many seconds one call of `take_turn` goes on reviewing pages (batches) of the list.
TURN_SECONDS = 1.0
# After how many seconds a pass through the list is repeated if some files remain undecided.
RETRY_SECONDS = 30.0
# A file that was written up to this many milliseconds after an object's deletion still counts as
# that object's file, because a piece may be finished just after the deletion. A file that was
# written later is from a new write of the same bytes.
LATE_FILE_MS = 10_000


@dataclass(slots=True)
class _Pass:
    """The progress of one pass through the list of unknown files.

    Attributes:
        last_name: The name of the last file that was reviewed.
        due_at: When the pass may begin, by `clock.monotonic`.
        must_repeat: Whether some files could not be decided, so that another pass must follow.
        is_done: Whether no further pass is needed.
    """

    last_name: str = ""
    due_at: float = 0.0
    must_repeat: bool = False
    is_done: bool = False


# This dict has a single entry, the current pass. Its key is made of the taken-over disks and the
# reachable members, so that a new pass begins when either changes.
_passes: dict[object, _Pass] = process_state.resettable({})


def take_turn() -> None:
    """Review the list of unknown files for about a second, from where the last call stopped.

    Nothing happens unless this node has lately taken over a disk, and is an active member of a
    region with several nodes. One pass through the list may take many calls. A new pass begins when
    the taken-over disks or the reachable members change, and `RETRY_SECONDS` after a pass that has
    left files undecided.
    """
    takeover_ms_by_disk = _recent_takeovers()
    if not takeover_ms_by_disk or not _is_active_among_several_nodes():
        return
    reachable_ids = [node.node_id for node in cluster.routable()]
    pass_key = (*takeover_ms_by_disk.items(), *reachable_ids)
    if pass_key not in _passes:
        _passes.clear()
    current = _passes.setdefault(pass_key, _Pass())
    ends_at = clock.monotonic() + TURN_SECONDS
    # `waiting` gives the listed files that no person has released, and `FOLDERS` selects those on
    # this node's disks.
    listed = unknown_files.waiting().filter(store=unknown_files.FOLDERS).order_by("name")
    while not current.is_done and current.due_at <= clock.monotonic() < ends_at:
        page = list(listed.filter(name__gt=current.last_name)[: unknown_files.BATCH_ROWS])
        if page:
            is_decided = _review(page, takeover_ms_by_disk)
            if not is_decided:
                current.must_repeat = True
            current.last_name = page[-1].name
        else:
            # The pass has ended. Deletes that were put off because of the list may run now.
            unknown_files.wake_deletes()
            due_at = clock.monotonic() + RETRY_SECONDS
            current = _Pass(due_at=due_at, is_done=not current.must_repeat)
            _passes[pass_key] = current


def _recent_takeovers() -> dict[str, int]:
    """Return when this node took over each disk, in Unix milliseconds, by the disk's ID.

    A disk is included once the index has recorded all its files. It is left out again `KEPT_MS`
    (14 days) after the takeover, because the members remember deletions only for that long.
    """
    return {
        disk.id: disk.taken_ms
        for disk in disk_list.all_disks()
        if disk.is_indexed and disk.taken_ms > clock.now_ms() - deleted_bodies.KEPT_MS
    }


def _is_active_among_several_nodes() -> bool:
    """Return whether the region has several nodes, and this node counts in their majorities."""
    node_count = len(cluster.snapshot().rows)
    return node_count >= 2 and cluster.has_vote()


def _review(page: Sequence[UnknownFile], takeover_ms_by_disk: Mapping[str, int]) -> bool:
    """Remove a page's files from the list of unknown files, unless a lost object may need them.

    Return False if the page must be reviewed again: a member has not answered, or a member uses a
    file's body for an object that has not reached this node yet.
    """
    hashes = sorted({pieces.hash_of(row.name) for row in page})
    peers = body_requests.reachable_peers()
    replies = call_many(peers, DELETED_BODIES, hashes)
    # `safe_times.covers(time)` is true if no write that was acknowledged at that time can be lost.
    # `safe_times` is None if a member has not answered.
    safe_times = majority_writes.ask_witnesses()
    if replies.errors or safe_times is None:
        return False
    # One answer for each node, including this node. An answer maps a hash to the time at which the
    # body's last object was deleted, or to the special value `IN_USE` if an object needs the body.
    answers = [deleted_bodies.times_of(hashes), *replies.answers.values()]
    disk_id_by_file = body_locations.disks_of([row.name for row in page])
    # A region that was restored from a backup has forgotten the objects that were written after
    # that backup. So the members' answers prove nothing about a file from before the restore.
    restored_ms = cluster.snapshot().removals.restored_ms
    names_to_release, is_decided = [], True
    for row in page:
        sha256, written_ms = pieces.hash_of(row.name), clock.to_ms(row.written_at)
        deletions_ms = [answer[sha256] for answer in answers if sha256 in answer]
        # `takeover_ms` is 0 if the file's disk is unknown, or was not taken over lately. The file
        # then does not count as having come with its disk.
        takeover_ms = takeover_ms_by_disk.get(disk_id_by_file.get(row.name, ""), 0)
        came_with_disk = written_ms <= takeover_ms
        can_be_judged = came_with_disk and written_ms > restored_ms
        was_deleted = bool(deletions_ms) and written_ms <= max(deletions_ms) + LATE_FILE_MS
        if is_referenced(sha256):
            names_to_release.append(row.name)
        elif IN_USE in deletions_ms:
            is_decided = False
        elif can_be_judged and (was_deleted or safe_times.covers(written_ms)):
            names_to_release.append(row.name)
    unknown_files.forget(names_to_release)
    return is_decided
