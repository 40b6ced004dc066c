"""Keeps this node from deleting files that look unused here, but that another node still needs.

A *body* is the stored bytes of an object, named by their SHA-256. Before this node deletes bodies
that nothing in its *index* (its database of objects) refers to, `steps.deletes` asks the *members*,
the other nodes of the cluster, through this module. There are three reasons to ask:

- A body may be stored here long before the replicated change that creates its object arrives, and
  may have no other copy until then. See `among`.
- The *pieces* of an erasure-coded body are of use only together, so all of them must stay while
  any member has the object. `among` covers this too.
- A backup of a member's index contains no bodies. Instead it *holds* the files that it refers to,
  which keeps that member from deleting them. A held piece is of use only if the pieces on other
  nodes stay too. See `needed_by_backups`.

`handle_reference_request` answers these questions on the other side. Only running members are
asked; the module `absent_writers` deals with members that are down.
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
# The table `RegionBody` has one row for each body, with the hash as its primary key. `had_object`
# says whether an object on this node has ever referred to the body, and `is_needed` whether an
# object or an upload does so now.
# This selects the bodies whose objects were all deleted. `fetch_where_in` appends the hashes.
_DELETED = (
    "SELECT sha256 FROM replication_regionbody WHERE had_object AND NOT is_needed AND sha256 IN"
)
# These querysets select hashes. They are lazy, and each use narrows them and queries anew.
_NEVER_USED = RegionBody.objects.filter(had_object=False).values_list("pk", flat=True)
# The column `nodes` has a word for each file of the body. A whole copy is just its node's ID. The
# word has a "/" for a piece, and for a second or later copy on the same node.
_WITH_PIECES_OR_FURTHER_COPIES = RegionBody.objects.filter(nodes__contains="/").values_list(
    "pk", flat=True
)
# The bodies that are deleted only after the members have been asked.
_ASKED_ABOUT = _NEVER_USED | _WITH_PIECES_OR_FURTHER_COPIES


class BackupNeeds(NamedTuple):
    """The bodies that the backups of other members may need.

    Attributes:
        hashes: The bodies that must not be deleted yet.
        is_certain: False if a member has not answered. `hashes` then has all bodies asked about.
            The caller keeps the bodies in either case; this only sets when it asks again.
    """

    hashes: set[str]
    is_certain: bool


def among(names: Collection[str]) -> set[str]:
    """Return the hashes, among `names`, of the bodies that a running member's index refers to.

    `names` are the hashes of bodies that nothing on this node refers to. `steps.deletes` postpones
    the delete of the returned bodies, and asks again later.

    The members are asked only about a body that has never had an object here, or that has pieces or
    several copies on one node. Any other body is never returned: its objects have arrived here and
    were deleted, and the whole copies of other nodes are readable without this node's copy.
    If any member does not answer, all the bodies that were asked about are returned.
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

    Pass only hashes that `among` has not returned, because a member that still has the object could
    begin a backup after it was asked. If one of a body's files is on a nearly full disk of this
    node, nobody is asked about the body. It is then deleted even if another member's backup needs
    its pieces.
    """
    # There is a plan for pieces only if the operator has set how many disks or nodes may fail.
    # Without that setting, the cluster uses no erasure coding.
    piece_plan = body_holders.current_plan().pieces
    peers = body_requests.reachable_peers() if piece_plan else []
    if not peers:
        return BackupNeeds(set(), is_certain=True)
    asked_pieces = _pieces_to_ask_about(hashes)
    claimed = _claimed_by(peers, asked_pieces) if asked_pieces else set()
    needed_pieces = asked_pieces if claimed is None else claimed
    return BackupNeeds(set(map(pieces.hash_of, needed_pieces)), is_certain=claimed is not None)


def _pieces_to_ask_about(hashes: Sequence[str]) -> list[str]:
    """Return the file name of one piece of each body that could be kept for others' backups.

    A piece's file name is the body's hash with a suffix. One piece stands for the whole body,
    because a backup holds all files of a body together.
    """
    full_disk_ids = {disk.id for disk in working_folders() if unused_bodies.is_nearly_full(disk)}
    piece_names = []
    for sha256, disk_id_by_file in body_locations.file_names(hashes).items():
        # This is "" if this node has only whole copies of the body.
        piece_name = next(filter(pieces.is_coded, disk_id_by_file), "")
        has_room = full_disk_ids.isdisjoint(disk_id_by_file.values())
        # A body that this node's own backup holds stays anyway, so there is no need to ask yet. Its
        # delete is tried again when that hold ends.
        if piece_name and has_room and not backup_holds.is_held(sha256):
            piece_names.append(piece_name)
    return piece_names


def _claimed_by(peers: Sequence[NodeInfo], names: list[str]) -> set[str] | None:
    """Return the hashes or piece names that any member needs; None if one has not answered."""
    replies = call_many(peers, REFERENCED_BODIES, names)
    return None if replies.errors else set[str]().union(*replies.answers.values())


def is_any_only_here() -> bool:
    """Return whether this node has the only copy of an unused body that a member may need.

    A node that is leaving the cluster asks this, because it may yet have to hand such a body over.
    """
    # An item of this kind is a queued task to delete an unused body.
    queued_for_delete = HealingItem.objects.filter(kind=ItemKind.DELETE).values("sha256")
    own_node_id = identity.load().node_id
    only_here = list(_NEVER_USED.filter(pk__in=queued_for_delete, nodes=own_node_id))
    return any(among(batch) for batch in body_queue.batches(only_here))


def expect(names: Collection[str]) -> None:
    """Record that new objects will refer to the bodies with these hashes.

    This matters if a deleted object had the same bytes: its body has `had_object` set, and could be
    deleted without asking. Resetting `had_object` makes `among` ask the members about that body.
    """
    deleted = [sha256 for (sha256,) in database.fetch_where_in(_DELETED, (), list(names))]
    if deleted:
        rows = RegionBody.objects.filter(pk__in=deleted, is_needed=False)
        # `commit.run` calls the function in a database transaction.
        commit.run(partial(rows.update, had_object=False))


@serve(REFERENCED_BODIES)
def handle_reference_request(_: Caller, names: list[str]) -> list[str]:
    """Answer a member's `REFERENCED_BODIES` request: return the names that this node needs.

    A plain hash asks whether the index refers to the body. The file name of a piece (the hash with
    a suffix) asks whether a backup holds the body. Invalid names are ignored, and so are all names
    after the first `BATCH_ROWS`.
    """
    names = list(filter(pieces.is_file_name, names[: body_queue.BATCH_ROWS]))
    # A backup first pauses all deletes, then records the files that it holds, and then ends the
    # pause. So the pause must be read before the holds. During a pause, the backup may yet hold
    # any piece, so all of them count as needed.
    asks_about_pieces = not all(map(is_hash, names))
    is_paused = asks_about_pieces and collector_lock.is_paused()

    def is_needed(name: str) -> bool:
        if is_hash(name):
            return is_referenced(name)
        return is_paused or backup_holds.is_held(name)

    return [name for name in names if is_needed(name)]
