"""Keeps this node from deleting files that look unused here, but that another node still needs.

A *body* is the stored bytes of an object, named by their SHA-256. Nodes store it as whole copies,
or as the *pieces* of an erasure code. The garbage collector (`rs3gw.bodies.steps.deletes`) deletes
a body's files when nothing in this node's *index*, its database of objects, refers to the body.

That test alone is not safe. For example, node a accepts a PUT and stores the body on node b at
once, but the object reaches b's index only later, by replication. While b awaits the object, the
body looks unused there. So the garbage collector first asks the other nodes (the *members*):

1. `referenced_by_members`: does any member's index refer to the body?
2. `needed_by_backups`: if not, does any member's backup need the body's pieces?

Both send the request `REFERENCED_BODIES`, which `handle_reference_request` answers. Only running
members are asked; the module `absent_writers` deals with members that are down.

Two more functions build on `referenced_by_members`. A write calls `expect`, so that
`referenced_by_members` will ask about the write's body. A node that leaves the cluster calls
`is_any_only_here`.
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

# The queries below select hashes from `RegionBody`, which has a row for each body. Its columns are:
# - `sha256`: the body's hash, which is the primary key.
# - `had_object`: whether an object in this node's index has ever referred to the body.
# - `is_needed`: whether an object or an upload needs the body now.
# - `nodes`: the body's files. "a b" means that the nodes a and b have one whole copy each. Any
#   other file, which is a piece or a node's second or later copy, is written like "a/4/2".

# `fetch_where_in` appends a list of hashes to this statement.
_OBJECTS_DELETED_SQL = (
    "SELECT sha256 FROM replication_regionbody WHERE had_object AND NOT is_needed AND sha256 IN"
)
_NEVER_HAD_OBJECT = RegionBody.objects.filter(had_object=False).values_list("pk", flat=True)
_WITH_PIECES_OR_FURTHER_COPIES = RegionBody.objects.filter(nodes__contains="/").values_list(
    "pk", flat=True
)
# The two kinds of body that `referenced_by_members` asks the members about. Its docstring gives the
# reasons.
_MUST_ASK_BEFORE_DELETE = _NEVER_HAD_OBJECT | _WITH_PIECES_OR_FURTHER_COPIES


class BackupNeeds(NamedTuple):
    """The bodies that the backups of other members may need.

    Attributes:
        hashes: The bodies that must not be deleted yet.
        is_certain: False if a member has not answered. `hashes` then has all bodies asked about.
            The caller keeps the bodies in either case; this only sets when it asks again.
    """

    hashes: set[str]
    is_certain: bool


def referenced_by_members(names: Collection[str]) -> set[str]:
    """Return the hashes, among `names`, of the bodies that a running member's index refers to.

    `names` are the hashes of bodies that look unused on this node. The caller postpones the delete
    of the returned bodies, and asks again later. The members are asked about two kinds of body:

    - A body that has never had an object here. Its object may still be on its way.
    - A body with pieces, or with several copies on one node. Pieces are of use only together, so
      all of them must stay while any member has the object.

    Any other body is safe to delete: its objects have arrived here and were deleted, and the whole
    copies on other nodes are readable without this node's copy.

    If any member does not answer, all the bodies that were asked about are returned.
    """
    peers = body_requests.reachable_peers()
    if not peers:
        return set()
    asked = list(_MUST_ASK_BEFORE_DELETE.filter(pk__in=names))
    if not asked:
        return set()
    needed_names = _ask_which_are_needed(peers, asked)
    return set(asked) if needed_names is None else needed_names


def needed_by_backups(hashes: Sequence[str]) -> BackupNeeds:
    """Return the unused bodies whose pieces the backup of a running member may need.

    A backup of a member's index contains no bodies. Instead, the member keeps its own files of the
    bodies in that backup; the backup is said to *hold* them. But one member's pieces cannot restore
    a body, so this node must keep its pieces too, unless their disk is nearly full.

    Call `referenced_by_members` first, and pass only the hashes that it has not returned. A member
    that still has the object could answer "not needed" here, and then begin a backup that includes
    the object.
    """
    # There is a plan for pieces only if the operator has set how many disks or nodes may fail.
    # Without that setting, the cluster uses no erasure coding.
    piece_plan = body_holders.current_plan().protection
    peers = body_requests.reachable_peers() if piece_plan else []
    if not peers:
        return BackupNeeds(set(), is_certain=True)
    asked_pieces = _pieces_to_ask_about(hashes)
    needed_names = _ask_which_are_needed(peers, asked_pieces) if asked_pieces else set()
    needed_pieces = asked_pieces if needed_names is None else needed_names
    return BackupNeeds(set(map(pieces.hash_of, needed_pieces)), is_certain=needed_names is not None)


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
        # Free space comes first: a body on a nearly full disk is not kept for others' backups.
        has_room = full_disk_ids.isdisjoint(disk_id_by_file.values())
        # A body that this node's own backup holds stays anyway, so there is no need to ask yet. Its
        # delete is tried again when that hold ends.
        if piece_name and has_room and not backup_holds.is_held(sha256):
            piece_names.append(piece_name)
    return piece_names


def _ask_which_are_needed(peers: Sequence[NodeInfo], names: list[str]) -> set[str] | None:
    """Return the hashes or piece names that any member needs; None if a member fails to answer."""
    replies = call_many(peers, REFERENCED_BODIES, names)
    return None if replies.errors else set[str]().union(*replies.answers.values())


def is_any_only_here() -> bool:
    """Return whether this node has the only copy of an unused body that a member may need.

    A node that is leaving the cluster asks this, because it may yet have to hand such a body over.
    """
    # An item of this kind is a queued task to delete an unused body.
    queued_for_delete = HealingItem.objects.filter(kind=ItemKind.DELETE).values("sha256")
    own_node_id = identity.load().node_id
    # If `nodes` is just this node's ID, the body's only file is a whole copy on this node.
    only_here = list(_NEVER_HAD_OBJECT.filter(pk__in=queued_for_delete, nodes=own_node_id))
    return any(referenced_by_members(batch) for batch in body_queue.batches(only_here))


def expect(names: Collection[str]) -> None:
    """Record that new objects will refer to the bodies with these hashes.

    Code that stores or reuses files for a write calls this. It matters if a client uploads the same
    bytes as those of a deleted object. That body has `had_object` set, so `referenced_by_members`
    would not ask about it, and it could be deleted before the new object arrives. So `had_object`
    is cleared.
    """
    # Read first, so that a write of new bytes needs no transaction here.
    hashes_of_deleted_objects = [
        sha256 for (sha256,) in database.fetch_where_in(_OBJECTS_DELETED_SQL, (), list(names))
    ]
    if hashes_of_deleted_objects:
        rows = RegionBody.objects.filter(pk__in=hashes_of_deleted_objects, is_needed=False)
        # `commit.run` calls the function in a database transaction.
        commit.run(partial(rows.update, had_object=False))


@serve(REFERENCED_BODIES)
def handle_reference_request(_: Caller, names: list[str]) -> list[str]:
    """Answer a member's `REFERENCED_BODIES` request: return the names that this node needs.

    Each name asks one of two questions:

    - A hash, from `referenced_by_members`, asks whether this node's index refers to the body.
    - A piece's file name, from `needed_by_backups`, asks whether a backup here holds the body.

    Invalid names are ignored, and so are all names after the first 400 (`BATCH_ROWS`).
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
