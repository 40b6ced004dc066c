"""Collects what this node must know to decide whether an object's data needs a repair.

A *body* is the stored bytes of an object, and is named by their SHA-256. The *members* (the nodes
of this region, or cluster) keep a body as *files*: whole copies, or pieces of an erasure code.

A `Decision` chooses this node's next *step* for a body, such as fetching a missing file or dropping
a surplus file. That class does no I/O, so this module reads its two inputs:

- `current_view` returns what is the same for all bodies: the members and this node's disks.
- `state_of` and `read` return the state of a body: which files exist, and where they belong.

The main caller is the *census*, a background task that counts the files of each body, and puts the
needed step into the repair queue as an *item*. Before a worker carries out an item, the worker
calls `still_wanted`, which decides again with fresh inputs.

Despite its name, a `Piece` identifies any file of a body, even a whole copy. The piece `WHOLE` is
a node's first whole copy.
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
from rs3gw.bodies.core.write_plans import code_for
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.core.pieces import WHOLE, Piece, piece_of
from rs3gw.storage.disks import body_locations, disk_devices, disk_list
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID

# For how many seconds a queue item is postponed when its step is no longer the right step. The
# census replaces or removes the item meanwhile.
STALE_SECONDS = 5.0
# A *device* is a number that is shared by disks that fail together. This is the device of a file
# that is in the database, or on a disk that this node no longer lists.
_NO_DEVICE = -1
# `prepared` turns the query into a function. Its rows are the unfinished jobs that rebuild the
# files of a replaced disk (`REFILL`), drain (empty) a disk (`UNLOAD`), or drain this node
# (`DRAIN`).
_disk_jobs = prepared(
    HealingJob.objects.filter(
        state__in=OPEN_STATES, kind__in=(JobKind.REFILL, JobKind.UNLOAD, JobKind.DRAIN)
    ).values_list("kind", "disk", "pk")
)


@dataclass(slots=True)
class Known:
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
        places: By the ID of each disk of this node, whether the disk works, is being drained, has
            failed or was replaced.
        jobs: The ID of each job from `_disk_jobs`, by the job's kind and the ID of its disk.
        devices: By the ID of each disk, a number that is equal for disks that fail together.
    """

    plan: Plan
    region: RegionState
    places: Mapping[str, Place]
    jobs: Mapping[tuple[str, str], int]
    devices: Mapping[str, int]


def current_view() -> View:
    """Collect the present state of the region, of this node's disks and of the jobs on them."""
    jobs = {(kind, disk_id): job_id for kind, disk_id, job_id in _disk_jobs()}
    # Begin with all working stores of bodies, because some of them are not in the list of disks,
    # such as an external S3 endpoint.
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
    """Return the state of each member of the placement map, and the redundancy that bodies need.

    Every node lists its files in a table, which the other members copy. A member is *known* if this
    node can tell which files the member has, because its copy of that table is complete and
    current.
    """
    snapshot = cluster_selectors.snapshot()
    own_id = snapshot.own.node_id
    nodes = {node.node_id: node for node in (*snapshot.members, snapshot.own)}
    tables = {table.node_id: table for table in member_tables.all_tables()}
    # `routable` are the members to which requests can be sent now.
    up = {own_id, *(node.node_id for node in snapshot.routable)}
    # `is_whole` means that a table lists all files of its node. `is_trusted` means that the copy
    # here was made from the table that the member has now.
    known = {own_id} if body_locations.is_whole() else set()
    for name in tables.keys() & nodes:
        if tables[name].is_whole and member_tables.is_trusted(tables[name], nodes[name]):
            known.add(name)
    # A zone is a group of nodes that may fail together. This node needs a zone even if the map
    # lacks this node, so begin with the default zone of a `Member`.
    zones = {own_id: Member(own_id).failure_domain}
    zones.update((member.node_id, member.failure_domain) for member in plan.members)
    # `plan.pieces` is the part of the plan that spreads files over single disks. It is None until
    # an operator has set how many disks and nodes may fail. Until then each node counts as one
    # disk, and only `factor` applies: the number of nodes that get a whole copy.
    members = {
        name: MemberState(
            zone=zone,
            room=member_room.room_of(name),
            is_up=name in up,
            is_known=name in known,
            is_under_maintenance=name in plan.maintained,
            is_leaving=name in nodes and nodes[name].lifecycle == Lifecycle.LEAVING,
            working_disks=plan.pieces.working_disks.get(name, 0) if plan.pieces else 1,
        )
        for name, zone in zones.items()
    }
    region = RegionState(own=own_id, members=members, factor=body_holders.replication_factor(plan))
    if plan.pieces is None:
        return region
    # `copies` is one more than the number of disks that may fail, and `node_copies` is the same for
    # nodes. `scheme` is the erasure code, if any. Any `k` files restore a body, so `k` is 1 for
    # whole copies. `devices` has the free space on each of this node's devices.
    return replace(
        region,
        copies=plan.pieces.copies,
        node_copies=plan.pieces.node_copies,
        k=plan.pieces.scheme.k if plan.pieces.scheme else 1,
        devices=member_room.own_devices(),
    )


def read(names: Sequence[str], view: View) -> list[Known]:
    """Return the state of each body whose SHA-256 is in `names`; invalid hashes are left out."""
    return [
        Known(body.sha256, state_of(body, view), body.facts.is_marked, body.facts.last_count)
        for body in body_rows.read(names)
    ]


def state_of(body: Body, view: View) -> BodyState:
    """Return which files of a body each node has, and on which nodes the files belong.

    `body.facts` is what the database has on the body. The files of other nodes come from the
    census's last count, and from what those nodes have reported since. The result has:

    - `files`: all of this node's files of the body, even those on failed disks.
    - `held`: each node's *holding*, which is its usable files, grouped by device.
    - `use`: `NEEDED` if the body belongs on the nodes' disks, `UNUSED` if nothing refers to it, and
      `KEPT` if something refers to it but wants no copies on the nodes, as in a storage class.
    - `is_small`: whether the body is so small that it belongs in the database of every node.
    - `was_protected`: whether the body has once had all its files, or is too old to be a new write.
      A missing file is then a rebuild or a move, and not the rest of a write.

    Take care when you add an input. The census reuses one decision for all bodies that have equal
    `facts` and look alike to `core.likeness.Likeness`. So make the new input a field of
    `body_rows.Facts`, or bodies that differ only in that input would get the same decision.
    """
    facts, item = body.facts, body.facts.item
    holding_by_node = dict(facts.last_count.held) if facts.last_count else {}
    # A member's report is newer than the last count, so it wins.
    holding_by_node.update(facts.reported)
    files = _own_files(dict(facts.disks), view)
    if not files and facts.is_in_database:
        # A small body in the database counts as one whole copy.
        files = {WHOLE: OwnFile(DATA_DIRECTORY_ID, _NO_DEVICE, Place.DATABASE)}
    state = BodyState(
        size_bytes=body.size_bytes,
        use=facts.use,
        held=holding_by_node,
        files=files,
        # The 0 asks for all nodes in order of preference: first the nodes on which the body
        # belongs, then the nodes that can stand in for them.
        order=view.plan.holders(body.sha256, 0),
        is_small=facts.is_small,
        was_protected=facts.was_protected,
    )
    k = code_for(view.plan, body.size_bytes)
    if view.plan.pieces and k > 1:
        # The body is to be erasure-coded, and `slots` names the node for each piece.
        state.slots = view.plan.pieces.slots(body.sha256)
    suspects = _apply_request(state, item) if item else ()
    # `COUNTED_PLACES` are the database and the working disks, including those being drained.
    device_by_counted_piece = {
        piece: file.device
        for piece, file in files.items()
        if file.place in body_facts.COUNTED_PLACES and piece not in suspects
    }
    # This node's present files replace those of the last count. Nodes without files drop out.
    holding_by_node[view.region.own] = holdings.holding_of(device_by_counted_piece)
    state.held = {node: holding for node, holding in holding_by_node.items() if holding}
    return state


def _own_files(disks: Mapping[Piece, str], view: View) -> dict[Piece, OwnFile]:
    """Return each of this node's files of a body with its disk, its device and its disk's state.

    `disks` has the ID of each file's disk. A disk that this node no longer lists counts as
    replaced.
    """
    return {
        piece: OwnFile(
            disk, view.devices.get(disk, _NO_DEVICE), view.places.get(disk, Place.REPLACED_DISK)
        )
        for piece, disk in disks.items()
    }


def _apply_request(state: BodyState, item: Item) -> set[Piece]:
    """Copy the step that a queue item requests into `state`, and return the suspect files.

    The census chooses most steps itself. A step is *requested* if an error or a job has asked for
    it instead. For example, `Step.CHECK` asks to verify the body's files on one disk.

    A file is suspect if it is known to be damaged, or if it is on the disk of a requested check.
    Known damage turns any item into a request for a check, even if another step was requested.
    Suspect files do not count as copies until the check has run.
    """
    if item.is_requested:
        state.requested, state.requested_disk = Step(item.kind), item.disk
    counted = {
        piece: file
        for piece, file in state.files.items()
        if file.place in body_facts.COUNTED_PLACES
    }
    damaged_names = (item.damaged_files or "").split()
    damaged = counted.keys() & {piece_of(name) for name in damaged_names}
    if damaged:
        # Request a check, because only that step replaces damaged files. It also looks for intact
        # bytes in backups and in other regions. A request names only one disk.
        first_damaged_file = counted[min(damaged)]
        state.requested, state.requested_disk = Step.CHECK, first_damaged_file.disk
    if item.kind == Step.CHECK and len(state.files) == 1:
        # The check can only mean this node's single file, whichever disk the item names.
        (only_file,) = state.files.values()
        state.requested_disk = only_file.disk
    if state.requested is not Step.CHECK:
        return set()
    to_check = {piece for piece, file in counted.items() if file.disk == state.requested_disk}
    return damaged | to_check


def still_wanted(items: Sequence[HealingItem], view: View) -> dict[HealingItem, Decision]:
    """Decide again about queue items, and return those whose step is still right.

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
