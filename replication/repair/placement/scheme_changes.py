"""Decides whether the region may begin to rewrite its data in another scheme.

The *scheme* is the erasure code, or the whole copies, in which large objects are kept. A new node,
a new disk, a higher replication factor or a new protection goal can each call for another scheme or
for more copies. Such a change must not begin unless it fits on the disks.

Every node therefore keeps to the scheme, the *admitted* nodes and the factor in the stored
placement map, and new nodes *wait* without getting data. When the next map is made, `decide` tries
the options, from the full change down to smaller steps, and takes the first option that fits.

Each option is a `PlanInputs`: all that a placement plan is computed from. The argument `now` always
has the inputs that are in force, and is not a time.

The placement map says which nodes store which objects. The *factor* is the replication factor, the
number of nodes that get a whole copy. A protection *goal* says how many disks and nodes may fail,
and overrules the factor. In a computed plan, `copies` is one more than the number of disks that may
fail, and `node_copies` is one more than the number of nodes that may fail.

`piece_plan()` computes that plan from the inputs. In the inputs, `factor` is the configured factor,
`factor_in_force` is the factor that applies until a higher one has found room, and `stored_pieces`
is the stored map, with its scheme and its admitted nodes. A node's *weight* is 0 if it takes no new
data. `plan_room.lack_of_room` returns a sentence if a change does not fit, and "" if it fits.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from cluster import selectors as cluster
from cluster.core.node import Lifecycle
from replication.repair.core import change_room
from replication.repair.placement import plan_room
from replication.repair.placement.plan_room import NewRooms
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.body_holders import PlanInputs
from rs3gw.bodies.core import admissions
from rs3gw.bodies.core.admissions import Admitted
from rs3gw.bodies.core.schemes import Goal

# While a region stores fewer bytes than this, changes are not checked. Any node has room for that
# much, so a new region takes its nodes without waiting for a decision.
CHECKED_BYTES_MIN = 16 * 2**20


def decide(now: PlanInputs) -> PlanInputs:
    """Return the inputs for the next map: the best change that fits, or else the present state."""
    if now.admitted is None:
        return _first_decision(now)
    best = wanted(now)
    if not is_change(now, best):
        return best
    fitting = first_that_fits(now) if _knows_all_files(now) else None
    return fitting or _as_it_is(now)


def is_about_to_begin() -> bool:
    """Return whether a change fits, and only waits for the next map."""
    now = body_holders.current_inputs()
    return bool(now.admitted and first_that_fits(now))


def for_goal(goal: Goal) -> PlanInputs:
    """Return the inputs that the region would use if a person set this protection goal.

    If no option fits, the result is the best scheme on the present nodes, which the caller must
    check for room.
    """
    now = replace(body_holders.current_inputs(), goal=goal)
    if now.admitted is None:
        # The region has made no first decision yet, so no node waits and no factor is held back.
        return now
    best = wanted(now)
    # If a node is too full for any piece, take a detour through a smaller plan, in which that node
    # can first give its copies to the others.
    if plan_room.too_full_to_begin(best):
        detour = next(_ways_back(best), None)
        if detour is not None:
            return detour
    fitting = (option for option in _options(now) if not plan_room.lack_of_room(option, now))
    return next(fitting, _as_it_is(now).with_best_scheme())


def wanted(now: PlanInputs) -> PlanInputs:
    """Return the inputs with all nodes, the configured factor and the best scheme, unchecked."""
    return _admit(now, without=(), factor=now.factor).with_best_scheme()


def is_change(before: PlanInputs, after: PlanInputs) -> bool:
    """Return whether two inputs differ in the failures to survive, the scheme or the factor."""
    # A plan's `form` is a text made of its `copies`, its `node_copies` and its scheme.
    old, new = before.piece_plan(), after.piece_plan()
    return (old.form, old.scheme, old.factor) != (new.form, new.scheme, new.factor)


def first_that_fits(now: PlanInputs, rooms: NewRooms = None) -> PlanInputs | None:
    """Return the best change that fits on the disks; None if no change does.

    Args:
        rooms: The space of nodes that have not joined yet; None if there are no such nodes.
    """
    changes = (option for option in _options(now) if is_change(now, option))
    return next(
        (option for option in changes if not plan_room.lack_of_room(option, now, rooms)), None
    )


def _options(now: PlanInputs) -> Iterator[PlanInputs]:
    """Yield the possible next inputs, from the full change down to ever smaller steps.

    Each set of nodes is tried with its best scheme, and then with the present scheme. The waiting
    nodes are left out one by one, the smallest first. Then all that is repeated with the factor
    that is in force, if another one is configured.
    """
    waiting = now.waiting_nodes
    # The largest waiting node comes first.
    by_size = [name for name in admissions.storing(now.nodes) if name in waiting]
    # `dict.fromkeys` drops the second factor if both are equal.
    for factor in dict.fromkeys((now.factor, now.factor_in_force)):
        for admitted_count in range(len(by_size), -1, -1):
            option = _admit(now, without=by_size[admitted_count:], factor=factor)
            yield option.with_best_scheme()
            yield option


def _as_it_is(now: PlanInputs) -> PlanInputs:
    """Return the inputs that change nothing: waiting nodes still wait, and the factor stays."""
    return _admit(now, now.waiting_nodes, now.factor_in_force)


def _admit(now: PlanInputs, without: Sequence[str], factor: int) -> PlanInputs:
    """Return the inputs with this factor and all storing nodes admitted, except those `without`.

    A node that was admitted before stays admitted while it is a member, even while it is leaving or
    joining again, unless its weight is 0.
    """
    members = {node.node_id for node in cluster.members() if node.lifecycle != Lifecycle.LEFT}
    weightless = {node.node_id for node in now.nodes if not node.weight}
    admitted_before = now.admitted.nodes if now.admitted else ()
    staying = (members - weightless).intersection(admitted_before)
    # The storing nodes are those that have a weight and are not leaving.
    names = staying.union(admissions.storing(now.nodes)).difference(without)
    admitted = Admitted(tuple(sorted(names)), factor)
    return replace(now, stored_pieces=replace(now.stored_pieces, admitted=admitted))


def _first_decision(now: PlanInputs) -> PlanInputs:
    """Return the inputs for a region whose map does not record any admitted nodes yet.

    That is a new region, or a region just upgraded from a release before 0.6.0, which did not check
    for room. Normally all its nodes are admitted. But if that release has begun a change that
    cannot be completed for lack of room, the region goes back to a plan that fits.

    Returning `now` puts the decision off until a later map.
    """
    if copy_counts.total().size_bytes < CHECKED_BYTES_MIN:
        return now
    best = wanted(now)
    stored_scheme = now.stored_pieces.scheme
    if stored_scheme is not None and stored_scheme != best.stored_pieces.scheme:
        # The upgrade itself calls for another scheme, as when it finds that two of a node's disks
        # are on one physical device. Admit the present state, and check the change like any other.
        return decide(_as_it_is(now))
    if not _knows_all_files(now):
        return now
    if now.goal is None or not plan_room.lack_of_room(best):
        return best
    plan = best.piece_plan()
    # `machines` are the plan's nodes, and `working_disks` counts the working disks of each.
    has_failed_disk = any(
        plan.working_disks.get(node.node_id) != len(node.disks) for node in plan.machines
    )
    if len(plan.machines) > 1 and (cluster.absent_peers() or has_failed_disk):
        # The room may be short only because a node or a disk has failed, so do not go back yet.
        return now
    return next(_ways_back(best), best)


def _ways_back(stuck: PlanInputs) -> Iterator[PlanInputs]:
    """Yield the inputs to which a region can go back from a change that does not fit.

    Each option leaves out the smallest nodes or has a lower factor, and has room for all data. It
    survives as many failed disks as the `stuck` plan. It may survive fewer failed nodes only if the
    stored objects show that they have never had the protection of the `stuck` plan. A number of
    failed nodes that a person has set in the goal is never lowered.
    """
    stuck_plan, stored_bodies = stuck.piece_plan(), plan_room.stored()
    largest_first = admissions.storing(stuck.nodes)
    # Each candidate is a pair of the nodes to leave out and a factor.
    fewer_nodes = [
        (largest_first[kept:], stuck.factor) for kept in range(len(largest_first) - 1, 0, -1)
    ]
    lower_factors = [((), factor) for factor in range(stuck_plan.node_copies - 1, 0, -1)]
    for without, factor in (*fewer_nodes, *lower_factors):
        option = _admit(stuck, without, factor).with_best_scheme()
        plan = option.piece_plan()
        is_safe = plan.copies == stuck_plan.copies and (
            plan.node_copies == stuck_plan.node_copies
            or change_room.was_never_reached(stuck_plan, plan, stored_bodies)
        )
        if is_safe and is_change(stuck, option) and plan_room.holds_all(option):
            yield option


def _knows_all_files(now: PlanInputs) -> bool:
    """Return whether this node knows the files of all running nodes, except for waiting nodes.

    Only then can it tell whether a change fits.
    """
    running = {node.node_id for node in cluster.routable()}.difference(now.waiting_nodes)
    nodes_not_fully_counted = copy_counts.coverage().incomplete
    return {cluster.self_info().node_id, *running}.isdisjoint(nodes_not_fully_counted)
