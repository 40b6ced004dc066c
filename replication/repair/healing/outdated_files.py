"""Releases the unknown files on a taken-over disk that provably belong to no lost object.

When a node takes over a used disk, such as that of a dead node, it finds files that no object in
its index refers to. `unknown_files` puts them on a list, which protects them from garbage
collection, because they may be the only copies of objects whose entries were lost. Most of them are
merely left over from deleted objects.

This module asks the other members (nodes of the region), and takes a file off the list in three
cases. The last two apply only to a file that came with the disk.

- An object refers to the file again.
- A member has seen the file's object being deleted (`deleted_bodies`).
- The members can prove that no acknowledged write from the time when the file was written has been
  lost (`majority_writes`). If the file's object still existed, a member would then know it.

Any other file stays on the list until a person releases it.

The index is the node's database of objects. A file is a copy or an erasure-coded piece of a "body",
the bytes of an object, and its name contains the body's SHA-256.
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

# For how many seconds one call of `take_turn` goes on with further pages of the list.
TURN_SECONDS = 1.0
# After how many seconds a pass through the list is repeated if it has left questions open.
RETRY_SECONDS = 30.0
# How many milliseconds after its object's deletion a file may have been written, and still belong
# to that object. A piece may be finished just after the deletion. A later file is from a new write.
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


# The present pass, as the only entry. Its key is made of the taken-over disks and the reachable
# members, so that a new pass begins when either changes.
_passes: dict[object, _Pass] = process_state.resettable({})


def take_turn() -> None:
    """Review the list of unknown files for about a second, from where the last call stopped.

    It does nothing unless this node has lately taken over a disk, and is an active member of a
    region with several nodes. The list is gone through once, and again whenever the disks or the
    reachable members change.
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
    # `FOLDERS` selects the files on this node's disks.
    listed = unknown_files.waiting().filter(store=unknown_files.FOLDERS).order_by("name")
    while not current.is_done and current.due_at <= clock.monotonic() < ends_at:
        page = list(listed.filter(name__gt=current.last_name)[: unknown_files.BATCH_ROWS])
        if page:
            is_final = _review(page, takeover_ms_by_disk)
            if not is_final:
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

    A disk counts once all its files are in the index, and only as long as the members still
    remember the deletions from the time of its takeover, which they do for `KEPT_MS`.
    """
    return {
        disk.id: disk.taken_ms
        for disk in disk_list.all_disks()
        if disk.is_indexed and disk.taken_ms > clock.now_ms() - deleted_bodies.KEPT_MS
    }


def _is_active_among_several_nodes() -> bool:
    """Return whether the region has several nodes, and this one counts in their majorities."""
    node_count = len(cluster.snapshot().rows)
    return node_count >= 2 and cluster.has_vote()


def _review(page: Sequence[UnknownFile], takeover_ms_by_disk: Mapping[str, int]) -> bool:
    """Take the files of one page off the list if they belong to no lost object.

    Return False if the page must be reviewed again: a member has not answered, or a member uses a
    file's body for an object that has not reached this node yet.
    """
    hashes = sorted({pieces.hash_of(row.name) for row in page})
    peers = body_requests.reachable_peers()
    replies = call_many(peers, DELETED_BODIES, hashes)
    # The times at which no acknowledged write can have been lost; None if a member is silent.
    safe_times = majority_writes.ask_witnesses()
    if replies.errors or safe_times is None:
        return False
    # One answer for each node. It maps a hash to the time at which the body lost its last object,
    # or to `IN_USE` if an object still needs the body.
    answers = [deleted_bodies.times_of(hashes), *replies.answers.values()]
    disk_id_by_file = body_locations.disks_of([row.name for row in page])
    # A region that was restored from a backup has forgotten the objects that were written after
    # that backup. So the members' answers prove nothing about a file from before the restore.
    restored_ms = cluster.snapshot().removals.restored_ms
    names_to_release, is_final = [], True
    for row in page:
        sha256, written_ms = pieces.hash_of(row.name), clock.to_ms(row.written_at)
        deletions_ms = [answer[sha256] for answer in answers if sha256 in answer]
        # This is 0 if the file's disk is unknown, or was not taken over lately.
        takeover_ms = takeover_ms_by_disk.get(disk_id_by_file.get(row.name, ""), 0)
        came_with_disk = written_ms <= takeover_ms
        can_be_judged = came_with_disk and written_ms > restored_ms
        was_deleted = bool(deletions_ms) and written_ms <= max(deletions_ms) + LATE_FILE_MS
        if is_referenced(sha256):
            names_to_release.append(row.name)
        elif IN_USE in deletions_ms:
            is_final = False
        elif can_be_judged and (was_deleted or safe_times.covers(written_ms)):
            names_to_release.append(row.name)
    unknown_files.forget(names_to_release)
    return is_final
