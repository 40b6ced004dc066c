"""Lets garbage collection delete the leftover files on a used disk that this node has taken over.

When a node takes over a used disk, such as that of a dead node, it finds files that no object in
its index (its database of objects) refers to. Each file is a copy or an erasure-coded piece of a
"body", the bytes of an object, and has the body's SHA-256 in its name. Most of these files are left
over from deleted objects. But some may be the only copies of objects that the index has lost, so
`unknown_files` puts them all on a list that protects them from garbage collection.

The background task `run_disk_jobs` calls `take_turn`, which asks the members (the nodes of this
cluster, or "region") about the listed files. For each file, the first rule that applies decides:

1. An object on this node refers to the file again. The file needs no more protection, and is taken
   off the list.
2. A member uses the body for an object that has not reached this node yet. The file stays on the
   list, and is reviewed again later.
3. The file is garbage, and is taken off the list. The proof is either that a member has seen its
   object being deleted (`deleted_bodies`), or that the members have lost no acknowledged write
   from the time when the file was written (`majority_writes`). A file is eligible for this rule
   only if it was written before the disk's takeover, and after any restore of the region.
4. Otherwise the file stays on the list, for a person to decide.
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

# For how many seconds one call of `take_turn` goes on reviewing batches of listed files.
TURN_SECONDS = 1.0
# After how many seconds a pass through the list is repeated if some files must be reviewed again.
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
        must_repeat: Whether some files must be reviewed again in another pass.
        is_done: Whether no further pass is needed.
    """

    last_name: str = ""
    due_at: float = 0.0
    must_repeat: bool = False
    is_done: bool = False


# The current pass, as the only entry. Its key is the taken-over disks and the reachable members
# with which the pass began, so that `take_turn` notices when either changes.
_passes: dict[object, _Pass] = process_state.resettable({})


def take_turn() -> None:
    """Review the list of unknown files for about a second, from where the last call stopped.

    Nothing happens unless this node has lately taken over a disk, and is an active member of a
    region with several nodes. One pass through the list may take many calls. A new pass begins when
    the taken-over disks or the reachable members change, and `RETRY_SECONDS` after a pass that has
    left files to review again.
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
    # The files that the list still protects (`waiting`), and that are on local disks (`FOLDERS`).
    listed = unknown_files.waiting().filter(store=unknown_files.FOLDERS).order_by("name")
    while not current.is_done and current.due_at <= clock.monotonic() < ends_at:
        batch = list(listed.filter(name__gt=current.last_name)[: unknown_files.BATCH_ROWS])
        if batch:
            is_review_final = _review_batch(batch, takeover_ms_by_disk)
            if not is_review_final:
                current.must_repeat = True
            current.last_name = batch[-1].name
        else:
            # The pass has ended. Deletes that were put off because of the list may run now.
            unknown_files.wake_deletes()
            due_at = clock.monotonic() + RETRY_SECONDS
            current = _Pass(due_at=due_at, is_done=not current.must_repeat)
            _passes[pass_key] = current


def _recent_takeovers() -> dict[str, int]:
    """Return when this node took over each disk, in Unix milliseconds, by the disk's ID.

    A disk is included once the index has recorded all its files. It is left out again `KEPT_MS`
    (14 days) after the takeover, because the members remember deletions only for that long. A
    disk that has not proven its region is never included: its files may be another region's.
    """
    return {
        disk.id: disk.taken_ms
        for disk in disk_list.all_disks()
        if disk.is_indexed and disk.taken_ms > clock.now_ms() - deleted_bodies.KEPT_MS
        if not disk.is_origin_guessed
    }


def _is_active_among_several_nodes() -> bool:
    """Return whether the region has several nodes, and this node counts in their majorities."""
    node_count = len(cluster.snapshot().rows)
    return node_count >= 2 and cluster.has_vote()


def _review_batch(batch: Sequence[UnknownFile], takeover_ms_by_disk: Mapping[str, int]) -> bool:
    """Take a batch's files off the list, by the rules in the module's docstring.

    Returns:
        Whether the review is final. False means that the batch must be reviewed again, because a
        member has not answered or rule 2 applies to a file.
    """
    hashes = sorted({pieces.hash_of(row.name) for row in batch})
    peers = body_requests.reachable_peers()
    replies = call_many(peers, DELETED_BODIES, hashes)
    # Ask the members for the period from which they have provably lost no acknowledged write. The
    # result is None if a member has not answered.
    lossless_period = majority_writes.ask_witnesses()
    if replies.errors or lossless_period is None:
        return False
    # One answer for each node, including this node. An answer maps a hash to the time at which the
    # body's last object was deleted, or to `IN_USE` (0) if an object still needs the body.
    answers = [deleted_bodies.times_of(hashes), *replies.answers.values()]
    disk_id_by_file = body_locations.disks_of([row.name for row in batch])
    # A region that was restored from a backup has forgotten the objects that were written after
    # that backup. So the members' answers prove nothing about a file from before the restore.
    restored_ms = cluster.snapshot().removals.restored_ms
    names_to_unlist, is_review_final = [], True
    for row in batch:
        sha256, written_ms = pieces.hash_of(row.name), clock.to_ms(row.written_at)
        answers_for_body = [answer[sha256] for answer in answers if sha256 in answer]
        # The default 0 makes `came_with_disk` false if the disk is not among the recent takeovers.
        takeover_ms = takeover_ms_by_disk.get(disk_id_by_file.get(row.name, ""), 0)
        came_with_disk = written_ms <= takeover_ms
        is_eligible = came_with_disk and written_ms > restored_ms
        was_deleted = bool(answers_for_body) and written_ms <= max(answers_for_body) + LATE_FILE_MS
        if is_referenced(sha256):  # Rule 1
            names_to_unlist.append(row.name)
        elif IN_USE in answers_for_body:  # Rule 2
            is_review_final = False
        elif is_eligible and (was_deleted or lossless_period.covers(written_ms)):  # Rule 3
            names_to_unlist.append(row.name)
    unknown_files.forget(names_to_unlist)
    return is_review_final
