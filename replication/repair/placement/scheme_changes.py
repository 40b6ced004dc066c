"""Decides whether the region (the cluster) has room to rewrite its data in another scheme.

The *scheme* is the erasure code, or the whole copies, in which large objects are kept. It follows
from the nodes and from the *goal*, the operator's setting of how many disks and nodes may fail.
Without a goal, objects are whole copies, as many as the replication factor says.

For example, two nodes join, which calls for more copies. The rewriting must not begin unless it
fits on the disks. So the new nodes *wait*, without data, until the region *admits* them. `decide`
first tries the *full change*, which admits both. If that does not fit, it tries to admit only the
larger node. If nothing fits, both go on waiting. A raised replication factor waits in the same way.
A new node that adds no copies does not wait, but a better scheme that it allows waits for room.

`map_versions` calls `decide`, and stores the result in the placement map, which all nodes follow.
The other public functions give previews. Nothing here stores anything.

A state of the region is a `PlanInputs`, here called *inputs*. The functions below make changed
copies of the present inputs (*options*), and ask `plan_room` whether the data would fit. They use:

    admitted             the nodes and the factor for which room has been found
    waiting_nodes        the new nodes that get no data yet
    factor               the configured replication factor
    factor_in_force      the factor that applies now, which is lower while `factor` waits
    stored_pieces        the part of the map that records `admitted` and the scheme
    with_best_scheme()   a copy of the inputs with the best scheme for the admitted nodes
    piece_plan()         the resulting *plan*: the scheme, and the failures that the data survives

`decide` normally only goes forward: it admits nodes or raises the factor. A *fallback* goes back to
fewer nodes or a lower factor, and may leave out nodes that are admitted already. Only `for_goal`
and a region's first decision try fallbacks.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from cluster import selectors as cluster
from cluster.core.node import Lifecycle
from replication.repair.core import change_room
from replication.repair.core.goal_costs import Stored
from replication.repair.placement import plan_room
from replication.repair.placement.plan_room import NewRooms
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_holders import PlanInputs
from rs3gw.bodies.core import admissions
from rs3gw.bodies.core.admissions import Admitted
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import Goal

# A region makes its first decision only once it stores this many bytes. Until then no node waits,
# because any node has room for that much.
CHECKED_BYTES_MIN = 16 * 2**20


def decide(present: PlanInputs) -> PlanInputs:
    """Return the inputs for the next map: the best change that fits, or else the present state."""
    if present.admitted is None:
        # The map has no record of admitted nodes yet.
        return _first_decision(present)
    full_change = plan_full_change(present)
    if not is_change(present, full_change):
        # The protection and the scheme stay the same, so new nodes are admitted without a check.
        return full_change
    # While some files are not counted, nothing can be judged, and the change waits as if it did not
    # fit. The next call of `decide` tries again.
    fitting = first_that_fits(present) if _has_counted_all_files(present) else None
    return fitting or _keep_present_state(present)


def is_about_to_begin() -> bool:
    """Return whether a change of the scheme or the copies fits, and only awaits the next map."""
    present = body_holders.current_inputs()
    # `admitted` is None until the region has made its first decision.
    return bool(present.admitted and first_that_fits(present))


def for_goal(goal: Goal) -> PlanInputs:
    """Return the inputs that the region would use if a person set this protection goal.

    The result is the first of these that applies:

    1. A fallback that fits, if a node is too full to begin the full change.
    2. The best option that fits, even if it changes nothing.
    3. The best scheme for the nodes that are admitted now. The caller must check it for room.
    """
    present = replace(body_holders.current_inputs(), goal=goal)
    if present.admitted is None:
        # The region has made no first decision yet, so no node waits and no factor is held back.
        return present
    full_change = plan_full_change(present)
    if plan_room.nodes_too_full_to_begin(full_change):
        # Rewriting an object needs room for its old and its new files at once, which a node lacks.
        # With fewer nodes or a lower factor, the full node can give its copies to the others first.
        # The nodes that this leaves out then wait, until a later `decide` finds room for them.
        fallback = next(_fallbacks_that_fit(full_change), None)
        if fallback is not None:
            return fallback
    fitting = (
        option for option in _options_best_first(present) if _fits_with_spare_room(option, present)
    )
    return next(fitting, _keep_present_state(present).with_best_scheme())


def plan_full_change(present: PlanInputs) -> PlanInputs:
    """Return the full change, without checking whether it fits.

    The result admits all nodes, and has the configured factor and the best scheme for these nodes.
    """
    return _with_admitted_nodes(present, without=(), factor=present.factor).with_best_scheme()


def is_change(before: PlanInputs, after: PlanInputs) -> bool:
    """Return whether two inputs differ in the failures to survive, the scheme or the factor."""
    # A plan's `form` is a text that sums up its scheme, and how many disks and nodes may fail.
    old, new = before.piece_plan(), after.piece_plan()
    return (old.form, old.scheme, old.factor) != (new.form, new.scheme, new.factor)


def first_that_fits(present: PlanInputs, rooms: NewRooms = None) -> PlanInputs | None:
    """Return the best change that fits on the disks; None if no change does.

    Args:
        rooms: For a preview with nodes that have not joined yet, their disk space by node ID.
    """
    changes = (option for option in _options_best_first(present) if is_change(present, option))
    return next(
        (option for option in changes if _fits_with_spare_room(option, present, rooms)), None
    )


def _fits_with_spare_room(option: PlanInputs, present: PlanInputs, rooms: NewRooms = None) -> bool:
    """Return whether a change can be completed, with room for new objects if it rewrites data."""
    # Passing `before` is what makes `lack_of_room` require the room for new objects.
    why_no_room = plan_room.lack_of_room(after=option, before=present, rooms=rooms)
    return not why_no_room


def _fits_without_spare_room(option: PlanInputs) -> bool:
    """Return whether a change can be completed, even if that leaves no room for new objects."""
    why_no_room = plan_room.lack_of_room(after=option)
    return not why_no_room


def _options_best_first(present: PlanInputs) -> Iterator[PlanInputs]:
    """Yield the possible next inputs, from the full change down to ever smaller steps.

    First all waiting nodes are admitted, and then they are left out one by one, the smallest first.
    Each set of nodes is tried with its best scheme, and then with the present scheme. All this is
    done with the configured factor, and then again with the factor in force, if the two differ.
    """
    waiting = present.waiting_nodes
    # `storing` lists the nodes that have a weight above 0 and are not leaving, the largest first.
    waiting_largest_first = [name for name in admissions.storing(present.nodes) if name in waiting]
    # `dict.fromkeys` drops the second factor if both are equal.
    for factor in dict.fromkeys((present.factor, present.factor_in_force)):
        for admitted_count in range(len(waiting_largest_first), -1, -1):
            option = _with_admitted_nodes(
                present, without=waiting_largest_first[admitted_count:], factor=factor
            )
            # `option` itself still has the present scheme.
            yield option.with_best_scheme()
            yield option


def _keep_present_state(present: PlanInputs) -> PlanInputs:
    """Return the inputs that change nothing: waiting nodes still wait, and the factor stays."""
    return _with_admitted_nodes(present, present.waiting_nodes, present.factor_in_force)


def _with_admitted_nodes(present: PlanInputs, without: Sequence[str], factor: int) -> PlanInputs:
    """Return the inputs with this factor, admitting all nodes that take data, except `without`.

    A node that was admitted before stays admitted while it is a member, even while it is leaving or
    joining again, unless its weight is 0, which means that it takes no new data.
    """
    members = {node.node_id for node in cluster.members() if node.lifecycle != Lifecycle.LEFT}
    weightless = {node.node_id for node in present.nodes if not node.weight}
    admitted_before = present.admitted.nodes if present.admitted else ()
    staying = (members - weightless).intersection(admitted_before)
    admitted_ids = staying.union(admissions.storing(present.nodes)).difference(without)
    admitted = Admitted(tuple(sorted(admitted_ids)), factor)
    return replace(present, stored_pieces=replace(present.stored_pieces, admitted=admitted))


# The first decision, which a region makes once


def _first_decision(present: PlanInputs) -> PlanInputs:
    """Return the inputs for a region whose map does not record any admitted nodes yet.

    That is a new region, or a region just upgraded from release 0.5.0 or before, which did not
    check for room. Normally all its nodes are admitted. But if that release has begun a change that
    cannot be completed for lack of room, the region goes back to fewer nodes or a lower factor.

    Returning `present` puts the decision off until a later map. Meanwhile no node waits.
    """
    if copy_counts.total().size_bytes < CHECKED_BYTES_MIN:
        return present
    full_change = plan_full_change(present)
    # A scheme of None means that no erasure code is recorded.
    scheme_in_use, best_scheme = present.stored_pieces.scheme, full_change.stored_pieces.scheme
    if scheme_in_use is not None and scheme_in_use != best_scheme:
        # The upgrade itself calls for another scheme, as when it finds that two of a node's disks
        # are on one physical device. Check that change like any other.
        # No node waits yet, so the call below records all nodes as admitted. Therefore `decide`
        # does not come here again.
        return decide(_keep_present_state(present))
    if not _has_counted_all_files(present):
        return present
    return _full_change_or_fallback(present, full_change)


def _full_change_or_fallback(present: PlanInputs, full_change: PlanInputs) -> PlanInputs:
    """Return the full change if it fits, or else a fallback with fewer nodes or a lower factor.

    If a failed node or disk may be why the full change does not fit, return `present`, and so put
    the decision off. If no fallback fits either, return the full change after all.
    """
    # Without a goal there is no erasure coding, so no rewriting into pieces can be stuck.
    if present.goal is None or _fits_without_spare_room(full_change):
        return full_change
    if _has_failure_in_multi_node_plan(full_change.piece_plan()):
        return present
    return next(_fallbacks_that_fit(full_change), full_change)


def _has_failure_in_multi_node_plan(plan: PiecePlan) -> bool:
    """Return whether a plan has several nodes, and a node is down or a disk has failed."""
    # `machines` are the plan's nodes, and `working_disks` counts the working disks of each.
    has_failed_disk = any(
        plan.working_disks.get(node.node_id) != len(node.disks) for node in plan.machines
    )
    return len(plan.machines) > 1 and bool(cluster.absent_peers() or has_failed_disk)


# Fallbacks from a change that does not fit, for the first decision and for `for_goal`


def _fallbacks_that_fit(stuck: PlanInputs) -> Iterator[PlanInputs]:
    """Yield the fallbacks that fit, given a change (`stuck`) that does not fit.

    For example, with three nodes and a factor of 3, the candidates are the two largest nodes, the
    largest node alone, and then all nodes with the factors 2 and 1. A candidate is yielded only if
    the disks can hold all data in the end, and the objects lose no protection that they have had.

    If the goal says how many nodes may fail, no fallback lowers that number, because `piece_plan()`
    then uses the number whatever the factor and the nodes are.
    """
    stuck_plan, stored_bodies = stuck.piece_plan(), plan_room.stored_body_totals()
    largest_first = admissions.storing(stuck.nodes)
    # Each candidate is a pair of the nodes to leave out and a factor.
    fewer_nodes = [
        (largest_first[kept_count:], stuck.factor)
        for kept_count in range(len(largest_first) - 1, 0, -1)
    ]
    # `node_copies` is the factor at which whole copies survive as many failed nodes as the plan.
    lower_factors = [((), factor) for factor in range(stuck_plan.node_copies - 1, 0, -1)]
    for without, factor in (*fewer_nodes, *lower_factors):
        option = _with_admitted_nodes(stuck, without, factor).with_best_scheme()
        if (
            _loses_no_protection(stuck_plan, option.piece_plan(), stored_bodies)
            and is_change(stuck, option)
            and plan_room.has_room_for_stored_bodies(option)
        ):
            yield option


def _loses_no_protection(stuck: PiecePlan, fallback: PiecePlan, stored_bodies: Stored) -> bool:
    """Return whether the plan of a fallback keeps the protection that the objects have.

    The fallback must survive the same number of failed disks. It may survive fewer failed nodes
    only if the stored objects have never had the protection of the `stuck` plan. For example,
    `stuck` spreads three copies over two nodes, but many objects still have all three on one node.
    """
    # `copies` and `node_copies` are one more than the disks and the nodes that may fail.
    survives_as_many_disks = fallback.copies == stuck.copies
    survives_as_many_nodes = fallback.node_copies == stuck.node_copies
    return survives_as_many_disks and (
        survives_as_many_nodes or change_room.was_never_reached(stuck, fallback, stored_bodies)
    )


def _has_counted_all_files(present: PlanInputs) -> bool:
    """Return whether this node has counted the stored files of all running nodes that do not wait.

    Only then can this node tell whether a change fits. Its own files must be counted in any case.
    """
    running = {node.node_id for node in cluster.routable()}.difference(present.waiting_nodes)
    nodes_not_fully_counted = copy_counts.coverage().incomplete
    return {cluster.self_info().node_id, *running}.isdisjoint(nodes_not_fully_counted)
