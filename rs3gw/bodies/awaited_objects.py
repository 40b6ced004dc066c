"""Finds the unused files of this node whose object is still on its way from a running member.

A body may be stored here long before its event comes, and may have no other copy until then.
The pieces of a body are of use only together, so all stay while any member or its backup needs it.
`absent_writers` does the same for members that are down.
"""

from collections.abc import Collection, Sequence
from functools import partial
from typing import NamedTuple

from cluster.core.node import NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call_many, json_of
from replication.models import HealingItem, ItemKind, RegionBody
from rs3gw.bodies import body_holders, body_queue, body_requests
from rs3gw.common import database, identity
from rs3gw.storage import commit
from rs3gw.storage.core import pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks import backup_holds, body_locations, collector_lock, unused_bodies
from rs3gw.storage.disks.body_folders import working_folders
from rs3gw.storage.disks.body_references import is_referenced

#: Answers which of up to 400 bodies this node's index needs, or which pieces its backups need.
REFERENCED_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/referenced",
    request=json_of(list[str]),
    answer=json_of(list[str]),
    timeout_seconds=10.0,
)
_DELETED = (
    "SELECT sha256 FROM replication_regionbody WHERE had_object AND NOT is_needed AND sha256 IN"
)
_NEVER_USED = RegionBody.objects.filter(had_object=False).values_list("pk", flat=True)
_ASKED_ABOUT = _NEVER_USED | RegionBody.objects.filter(nodes__contains="/").values_list(
    "pk", flat=True
)


class BackupNeeds(NamedTuple):
    """The bodies that backups of members may need; not certain if a member has not answered."""

    hashes: set[str]
    is_certain: bool


def among(names: Collection[str]) -> set[str]:
    """Return those of a batch of unused bodies that a running member needs, or may need."""
    peers = body_requests.reachable_peers()
    if not peers or not (new := list(_ASKED_ABOUT.filter(pk__in=names))):
        return set()
    claimed = _claimed_by(peers, new)
    return set(new) if claimed is None else claimed


def needed_by_backups(hashes: Sequence[str]) -> BackupNeeds:
    """Return those of a batch of unused bodies whose pieces a running member's backup may need.

    Call it after `among`: a backup may begin as long as the member has the object.
    """
    if not (body_holders.current_plan().pieces and (peers := body_requests.reachable_peers())):
        return BackupNeeds(set(), is_certain=True)
    full = {one.id for one in working_folders() if unused_bodies.is_nearly_full(one)}
    asked = [
        piece
        for sha256, files in body_locations.file_names(hashes).items()
        if (piece := next(filter(pieces.is_coded, files), ""))
        and full.isdisjoint(files.values())
        # This node's own hold wakes the delete when it ends.
        and not backup_holds.is_held(sha256)
    ]
    claimed = _claimed_by(peers, asked) if asked else set()
    names = asked if claimed is None else claimed
    return BackupNeeds(set(map(pieces.hash_of, names)), is_certain=claimed is not None)


def _claimed_by(peers: Sequence[NodeInfo], names: list[str]) -> set[str] | None:
    """Return the names that any of these members needs; None if a member has not answered."""
    replies = call_many(peers, REFERENCED_BODIES, names)
    return None if replies.errors else set[str]().union(*replies.answers.values())


def is_any_only_here() -> bool:
    unused = HealingItem.objects.filter(kind=ItemKind.DELETE).values("sha256")
    names = list(_NEVER_USED.filter(pk__in=unused, nodes=identity.load().node_id))
    return any(map(among, body_queue.batches(names)))


def expect(names: Collection[str]) -> None:
    """Record that a new object will use these files, even if a deleted one had the same bytes."""
    if deleted := [row[0] for row in database.fetch_where_in(_DELETED, (), list(names))]:
        rows = RegionBody.objects.filter(pk__in=deleted, is_needed=False)
        commit.run(partial(rows.update, had_object=False))


@serve(REFERENCED_BODIES)
def handle_reference_request(_: Caller, names: list[str]) -> list[str]:
    names = list(filter(pieces.is_file_name, names[: body_queue.BATCH_ROWS]))
    # Before the holds: a backup sets its hold, and then ends its pause.
    is_paused = not all(map(is_hash, names)) and collector_lock.is_paused()
    return [
        name
        for name in names
        if (is_referenced(name) if is_hash(name) else is_paused or backup_holds.is_held(name))
    ]
