"""Collects what this node must know to decide whether an object's data needs a repair.

A *body* is the stored bytes of an object, named by their SHA-256. The nodes of a cluster (the
"members" of a "region") store it as files: whole copies, or pieces of an erasure code. The class
`Decision` chooses this node's next repair step for a body. It does no I/O, so this module reads its
inputs.

For example, a body belongs on the nodes a and b, but only b has a copy. On node a:

1. The *census*, the background task that counts each body's files, needs two inputs. `current_view`
   returns what is the same for all bodies, such as which nodes are up and which disks work.
   `state_of` returns which files of this body exist, and where they belong.
2. From these, `Decision` chooses the step `FETCH`, which the census adds to the repair queue.
3. Later a worker takes that item from the queue. It first calls `still_wanted`, which reads the
   body's state again and checks that `FETCH` is still the right step.

Code outside the census, such as the deletion of spare copies, gets the states of bodies by their
hashes from `read`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from cluster import selectors as cluster_selectors
from cluster.core.node import Lifecycle
from cluster.core.placement import Member
from replication.models import OPEN_STATES, HealingItem, HealingJob, JobKind
from rs3gw.bodies import body_holders, body_queue, member_room
from rs3gw.bodies.census import body_rows, member_tables
from rs3gw.bodies.census.body_rows import Body, Count, Item
from rs3gw.bodies.core import body_facts, holdings
from rs3gw.bodies.core.body_facts import (
    BodyState,
    MemberState,
    OwnFile,
    Place,
    RegionState,
    Step,
)
from rs3gw.bodies.core.body_placement import Plan
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.write_plans import data_piece_count_for
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.core.pieces import WHOLE, Piece, piece_of
from rs3gw.storage.disks import body_locations, disk_devices, disk_list
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID

# For how many seconds a queue item is postponed when its step is no longer the right step. The
# census replaces or removes the item meanwhile.
STALE_SECONDS = 5.0
# Disks that fail together share a *device* number. This is the number for a copy that is in the
# database, or on a disk that this node no longer lists.
_NO_DEVICE = -1
# This function returns the unfinished jobs that rebuild the files of a replaced disk (`REFILL`),
# drain a disk (`UNLOAD`), or drain this node (`DRAIN`).
_read_open_jobs = prepared(
    HealingJob.objects.filter(
        state__in=OPEN_STATES, kind__in=(JobKind.REFILL, JobKind.UNLOAD, JobKind.DRAIN)
    ).values_list("kind", "disk", "pk")
)


@dataclass(slots=True)
class BodySnapshot:
    """The present state of one body, as `read` returns it.

    Attributes:
        is_marked: Whether one of the body's files here is marked as about to be deleted.
        count: What the census last recorded for the body; None if it has recorded nothing.
    """

    sha256: str
    state: BodyState
    is_marked: bool
    count: Count | None


@dataclass(frozen=True, slots=True)
class View:
    """The inputs of a decision that are the same for all bodies.

    Attributes:
        plan: The placement map, which says on which nodes each body belongs.
        region: The state of each member, and how many copies or pieces a body should have.
        places: The state of each of this node's disks, by the disk's ID. A `Place` tells whether
            the disk works, is being drained, has failed or was replaced.
        jobs: The ID of each unfinished job that refills or drains, by its kind and its disk's ID.
        devices: The device number of each disk, by the disk's ID.
    """

    plan: Plan
    region: RegionState
    places: Mapping[str, Place]
    jobs: Mapping[tuple[str, str], int]
    devices: Mapping[str, int]


def current_view() -> View:
    """Collect the present state of the region, of this node's disks and of the jobs on them."""
    jobs = {(kind, disk_id): job_id for kind, disk_id, job_id in _read_open_jobs()}
    # The data directory or an external S3 endpoint can store bodies too. `working_ids` includes
    # them, and they count as working disks.
    places = dict.fromkeys(body_locations.working_ids(), Place.DISK)
    for disk in disk_list.all_disks():
        if disk.is_working:
            places[disk.id] = Place.DISK
        elif disk.use == DiskUse.REPLACED:
            places[disk.id] = Place.REPLACED_DISK
        else:
            places[disk.id] = Place.FAILED_DISK
    for kind, disk_id in jobs:
        if kind == JobKind.UNLOAD and places.get(disk_id) is Place.DISK:
            places[disk_id] = Place.DRAINING_DISK
    plan = body_holders.current_plan()
    return View(plan, _region_state(plan), places, jobs, disk_devices.by_disk())


def _region_state(plan: Plan) -> RegionState:
    """Return the state of each node in the placement map, and the redundancy that bodies need.

    The operator can set the redundancy in two ways:

    - As a replication factor, which is the number of nodes that get a whole copy. `plan.protection`
      is then None, and each node counts as one disk.
    - As the numbers of disks and of nodes that may fail. `plan.protection` then spreads the files
      over single disks, and may have an erasure code (its `scheme`).
    """
    snapshot = cluster_selectors.snapshot()
    own_id = snapshot.own.node_id
    nodes = {node.node_id: node for node in (*snapshot.members, snapshot.own)}
    # Every node keeps a table of its files, and reports that table to the other nodes.
    reported_tables = {table.node_id: table for table in member_tables.all_tables()}
    reachable_ids = {own_id, *(node.node_id for node in snapshot.routable)}
    # A node's files are known if its table lists all files on its working disks (`is_whole`).
    # Another node's report must also come from the table that it has now (`is_trusted`).
    ids_with_known_files = {own_id} if body_locations.is_whole() else set()
    for node_id in reported_tables.keys() & nodes:
        if reported_tables[node_id].is_whole and member_tables.is_trusted(
            reported_tables[node_id], nodes[node_id]
        ):
            ids_with_known_files.add(node_id)
    # Start with a zone of its own for this node, in case the placement map does not list the node.
    zone_by_node = {own_id: Member(own_id).failure_domain}
    zone_by_node.update((member.node_id, member.failure_domain) for member in plan.members)
    members = {
        node_id: MemberState(
            zone=zone,
            room=member_room.room_of(node_id),
            is_up=node_id in reachable_ids,
            is_known=node_id in ids_with_known_files,
            is_under_maintenance=node_id in plan.maintained,
            is_leaving=node_id in nodes and nodes[node_id].lifecycle == Lifecycle.LEAVING,
            working_disks=plan.protection.working_disks.get(node_id, 0) if plan.protection else 1,
        )
        for node_id, zone in zone_by_node.items()
    }
    region = RegionState(own=own_id, members=members, factor=body_holders.replication_factor(plan))
    if plan.protection is None:
        return region
    return replace(
        region,
        # One more than the number of disks that may fail.
        copies=plan.protection.copies,
        # One more than the number of nodes that may fail.
        node_copies=plan.protection.node_copies,
        # How many files it takes to restore a body.
        k=plan.protection.scheme.k if plan.protection.scheme else 1,
        # The free space on each of this node's devices.
        devices=member_room.own_devices(),
    )


def read(names: Sequence[str], view: View) -> list[BodySnapshot]:
    """Read the state of each body whose SHA-256 is in `names` from the database.

    Invalid hashes are left out, and so is the empty body, which has no files.
    """
    return [
        BodySnapshot(body.sha256, state_of(body, view), body.facts.is_marked, body.facts.last_count)
        for body in body_rows.read(names)
    ]


def state_of(body: Body, view: View) -> BodyState:
    """Return which files of a body each node has, and on which nodes the files belong.

    The result describes the existing files in two fields:

    - `files` has all of this node's files of the body, even those on failed disks. Its keys are of
      the type `Piece`, which names a piece or a whole copy. A node can have several whole copies,
      and `WHOLE` names the first.
    - `held` has the usable files of every node, grouped by device. A file of this node is not
      usable if its disk has failed or was replaced, or while the file is suspected of damage.

    Make any new input of this function a field of `body.facts`, the database's record of the body.
    The census caches decisions by these facts and by `core.likeness.Likeness`, which covers size
    and holders. It would overlook any other difference between two bodies.
    """
    facts, item = body.facts, body.facts.item
    # The other nodes' files are those that the census last counted, updated by newer reports.
    usable_files_by_node = dict(facts.last_count.held) if facts.last_count else {}
    usable_files_by_node.update(facts.reported)

    # `facts.disks` pairs each of this node's files with the ID of its disk.
    own_files = _describe_own_files(dict(facts.disks), view)
    if not own_files and facts.is_in_database:
        # A small body in the database counts as one whole copy.
        own_files = {WHOLE: OwnFile(DATA_DIRECTORY_ID, _NO_DEVICE, Place.DATABASE)}
    state = BodyState(
        size_bytes=body.size_bytes,
        # Whether the body is needed on the nodes' disks, is only referred to, or is unused.
        use=facts.use,
        # This value is provisional. The final `held` is set at the end of this function.
        held=usable_files_by_node,
        files=own_files,
        # The 0 asks for all nodes in order of preference: first the nodes on which the body
        # belongs, then the nodes that can stand in for them.
        order=view.plan.holders(body.sha256, 0),
        # Whether this node has to fetch the body into its database instead of a file.
        is_small=facts.is_small,
        # False while the body is a new write whose files are still on their way.
        was_protected=facts.was_protected,
    )
    data_piece_count = data_piece_count_for(view.plan, body.size_bytes)
    if view.plan.protection and data_piece_count > 1:
        # The body is to be erasure-coded, and `slots` names the node for each piece.
        state.slots = view.plan.protection.slots(body.sha256)

    # `item` is the body's entry in the repair queue, if it has one.
    suspect_files = _set_request_and_find_suspects(state, item) if item else ()
    # `COUNTED_PLACES` are the database and the working disks, including those being drained.
    device_by_usable_file = {
        piece: file.device
        for piece, file in own_files.items()
        if file.place in body_facts.COUNTED_PLACES and piece not in suspect_files
    }
    # This node's present files, grouped by device, replace those of the last count.
    usable_files_by_node[view.region.own] = holdings.holding_of(device_by_usable_file)
    state.held = {node: usable for node, usable in usable_files_by_node.items() if usable}
    return state


def _describe_own_files(disk_id_by_file: Mapping[Piece, str], view: View) -> dict[Piece, OwnFile]:
    """Return each of this node's files of a body with its disk, its device and its disk's state.

    A disk that this node no longer lists counts as replaced.
    """
    return {
        piece: OwnFile(
            disk, view.devices.get(disk, _NO_DEVICE), view.places.get(disk, Place.REPLACED_DISK)
        )
        for piece, disk in disk_id_by_file.items()
    }


def _set_request_and_find_suspects(state: BodyState, item: Item) -> set[Piece]:
    """Copy a queue item's request into `state`, and return this node's files that may be damaged.

    The census chooses most steps itself. A *request* is a step that an error or a job has asked for
    instead. It consists of `state.requested` (the step) and `state.requested_disk` (its disk).

    Files are suspect only if the request is `Step.CHECK`, which verifies files and replaces the
    damaged ones. For example, this node has files on the disks d1 and d2:

    - The item requests a check of d1. The file on d1 is suspect.
    - The item requests a move, but lists the file on d2 as damaged. The request becomes a check of
      d2, and the file on d2 is suspect.
    - The item requests a move, and lists no damaged file. No file is suspect.
    """
    # The item's `kind` is its step. `is_requested` is False if the census chose that step itself.
    if item.is_requested:
        state.requested, state.requested_disk = Step(item.kind), item.disk

    # A damaged file on a working disk needs a check, whatever step the item has.
    working_files = {
        piece: file
        for piece, file in state.files.items()
        if file.place in body_facts.COUNTED_PLACES
    }
    damaged_file_names = (item.damaged_files or "").split()
    damaged_files = working_files.keys() & {piece_of(name) for name in damaged_file_names}
    if damaged_files:
        # A request can name only one disk, so take the disk of the first damaged file.
        first_damaged_file = working_files[min(damaged_files)]
        state.requested, state.requested_disk = Step.CHECK, first_damaged_file.disk

    # If this node has a single file, a queued check means that file, whichever disk the item names.
    if item.kind == Step.CHECK and len(state.files) == 1:
        (only_file,) = state.files.values()
        state.requested_disk = only_file.disk

    if state.requested is not Step.CHECK:
        return set()
    files_on_checked_disk = {
        piece for piece, file in working_files.items() if file.disk == state.requested_disk
    }
    return damaged_files | files_on_checked_disk


def still_wanted(items: Sequence[HealingItem], view: View) -> dict[HealingItem, Decision]:
    """Return the queue items whose step is still the right step for their body.

    Each returned item comes with its new decision. An item with an invalid hash is removed from the
    queue. An item whose step has changed is postponed, and the census is told to look at its body
    again.
    """
    states = {body.sha256: body.state for body in read([item.sha256 for item in items], view)}
    body_queue.finish([item for item in items if item.sha256 not in states])
    decisions = {
        item: Decision(states[item.sha256], view.region) for item in items if item.sha256 in states
    }
    # An item's `kind` is the step for which it was queued.
    stale = {item for item, decision in decisions.items() if decision.step != item.kind}
    body_queue.postpone(stale, STALE_SECONDS)
    body_queue.note_changes(item.sha256 for item in stale)
    return {item: decision for item, decision in decisions.items() if item not in stale}
