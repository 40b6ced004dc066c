"""Finds the files that look unused on this node, but that another running node still needs.

A *body* is the stored bytes of an object, named by their SHA-256. The *members* are the nodes of
this region (cluster), and each has an *index*, its database of objects. A body may be stored here
long before the replicated change that creates its object arrives, and may have no other copy until
then. So before this node deletes a body that nothing refers to, it asks the other members.

The pieces of an erasure-coded body are of use only together, so all of them stay while any member
or its backup needs the body. A running backup *holds* the files that it needs, which keeps them
from being deleted. `absent_writers` does the same job as this module for members that are down.

The table `RegionBody` has one row for each body. Its column `had_object` says whether an object on
this node has ever referred to the body.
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
# Selects the bodies whose objects were all deleted. `fetch_where_in` appends the list of hashes.
_DELETED = (
    "SELECT sha256 FROM replication_regionbody WHERE had_object AND NOT is_needed AND sha256 IN"
)
_NEVER_USED = RegionBody.objects.filter(had_object=False).values_list("pk", flat=True)
# The members are asked about bodies that never had an object, and about bodies with pieces or
# further copies, which the column `nodes` writes with a "/".
_ASKED_ABOUT = _NEVER_USED | RegionBody.objects.filter(nodes__contains="/").values_list(
    "pk", flat=True
)


class BackupNeeds(NamedTuple):
    """The bodies that the backups of other members may need.

    Attributes:
        is_certain: False if a member has not answered. `hashes` then has all bodies asked about.
    """

    hashes: set[str]
    is_certain: bool


def among(names: Collection[str]) -> set[str]:
    """Return the hashes of those unused bodies that a running member needs, or may need.

    If any member does not answer, all bodies that it was asked about count as needed.
    """
    peers = body_requests.reachable_peers()
    if not peers:
        return set()
    asked = list(_ASKED_ABOUT.filter(pk__in=names))
    if not asked:
        return set()
    claimed = _claimed_by(peers, asked)
    return set(asked) if claimed is None else claimed


def needed_by_backups(hashes: Sequence[str]) -> BackupNeeds:
    """Return the unused bodies whose pieces the backup of a running member may need.

    Call this after `among`, because a backup may begin as long as the member has the object. A body
    with a file on a nearly full disk is not kept for the backups of others.
    """
    # Only a region whose operator has set a protection goal has a plan for pieces.
    peers = body_requests.reachable_peers() if body_holders.current_plan().pieces else []
    if not peers:
        return BackupNeeds(set(), is_certain=True)
    full = {one.id for one in working_folders() if unused_bodies.is_nearly_full(one)}
    # The members are asked about one piece of each body. `files` maps file names to disk IDs.
    asked = []
    for sha256, files in body_locations.file_names(hashes).items():
        piece = next(filter(pieces.is_coded, files), "")
        # If this node's own backup holds the body, the delete is tried again when that hold ends.
        if piece and full.isdisjoint(files.values()) and not backup_holds.is_held(sha256):
            asked.append(piece)
    claimed = _claimed_by(peers, asked) if asked else set()
    names = asked if claimed is None else claimed
    return BackupNeeds(set(map(pieces.hash_of, names)), is_certain=claimed is not None)


def _claimed_by(peers: Sequence[NodeInfo], names: list[str]) -> set[str] | None:
    """Return the names that any of these members needs; None if a member has not answered."""
    replies = call_many(peers, REFERENCED_BODIES, names)
    return None if replies.errors else set[str]().union(*replies.answers.values())


def is_any_only_here() -> bool:
    """Return whether this node has the only copy of an unused body that a member may need."""
    unused = HealingItem.objects.filter(kind=ItemKind.DELETE).values("sha256")
    names = list(_NEVER_USED.filter(pk__in=unused, nodes=identity.load().node_id))
    return any(map(among, body_queue.batches(names)))


def expect(names: Collection[str]) -> None:
    """Record that new objects will use these bodies, even if deleted objects had the same bytes.

    This resets `had_object`, so that `among` asks the members before the bodies are deleted.
    """
    if deleted := [row[0] for row in database.fetch_where_in(_DELETED, (), list(names))]:
        rows = RegionBody.objects.filter(pk__in=deleted, is_needed=False)
        commit.run(partial(rows.update, had_object=False))


@serve(REFERENCED_BODIES)
def handle_reference_request(_: Caller, names: list[str]) -> list[str]:
    """Return those of the names that this node needs.

    A plain hash asks whether the index refers to the body. The name of a piece asks whether a
    backup needs that piece.
    """
    names = list(filter(pieces.is_file_name, names[: body_queue.BATCH_ROWS]))
    # A backup first pauses all deletes, then records the files that it holds, and then ends the
    # pause. So the pause must be read before the holds.
    is_paused = not all(map(is_hash, names)) and collector_lock.is_paused()

    def is_needed(name: str) -> bool:
        if is_hash(name):
            return is_referenced(name)
        return is_paused or backup_holds.is_held(name)

    return [name for name in names if is_needed(name)]
