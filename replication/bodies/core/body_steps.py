"""Decides what a node does with its own copy of a body; `piece_steps` if it may have several.

Tables and maps may be wrong, so `DROP` is only a proposal. The node first *marks* its copy, and
from then on confirms it to nobody. Then the other nodes read theirs, and `may_drop` counts their
answers. If several nodes drop the same body, those that confirmed it to the last one had not marked
theirs and never will. So enough copies stay, whatever each node believes.
"""

from collections.abc import Collection, Mapping

from replication.bodies.core import piece_steps
from replication.bodies.core.body_facts import (
    COUNTED_PLACES,
    FAILED_PLACES,
    BodyState,
    Place,
    RegionState,
    Step,
    Use,
)
from replication.bodies.core.copy_targets import holders_of, targets
from rs3gw.storage.core.pieces import WHOLE, Piece


def decide(body: BodyState, region: RegionState) -> Step:
    if body.pieces:
        return piece_steps.PieceWork(body, region).step()
    if body.requested is Step.CHECK and body.place not in FAILED_PLACES:
        return Step.CHECK
    step = _step_for_copies(body, region)
    if body.place is Place.DRAINING_DISK and step not in (Step.SEND, Step.DROP):
        return Step.MOVE
    is_free = step in (Step.KEEP, Step.WATCH, Step.WAIT) and body.place is Place.DISK
    if is_free and body.requested in (Step.MOVE, Step.STAT):
        return body.requested
    return step


def _step_for_copies(body: BodyState, region: RegionState) -> Step:
    is_here, has_failed = body.place in COUNTED_PLACES, body.place in FAILED_PLACES
    if body.use is Use.UNUSED:
        return Step.DELETE if is_here else Step.FORGET if has_failed else Step.KEEP
    if body.place is Place.DATABASE:
        return Step.KEEP
    if region.members[region.own].is_leaving:
        return _step_when_leaving(body, region)
    if body.place is Place.FAILED_DISK and region.members[region.own].is_under_maintenance:
        return Step.WATCH
    if body.is_small or body.use is Use.KEPT:
        is_wanted = body.is_small or has_failed or body.requested is Step.FETCH
        return Step.FETCH if is_wanted and not is_here else Step.KEEP
    return _step_with_copy(body, region) if is_here else _step_without_copy(body, region)


def _step_when_leaving(body: BodyState, region: RegionState) -> Step:
    # A file on a failed disk may be the only copy, until a person gives that disk up.
    if body.place in (Place.NOWHERE, Place.REPLACED_DISK) or body.requested is not Step.SEND:
        return Step.WATCH
    return Step.SEND if holders_of(body, region) else Step.WATCH


def _step_with_copy(body: BodyState, region: RegionState) -> Step:
    if is_settled(body, region):
        return Step.KEEP
    chosen = targets(body, region)
    states = [region.members[node] for node in (region.own, *chosen)]
    is_spare = region.own not in chosen and 0 < region.factor <= len(chosen)
    if not is_spare or not all(state.is_up and state.is_known for state in states):
        return Step.WATCH
    return Step.DROP if body.nodes.issuperset(chosen) else Step.WAIT


def _step_without_copy(body: BodyState, region: RegionState) -> Step:
    if is_settled(body, region) and body.requested is not Step.FETCH:
        return Step.KEEP
    has_failed, copies = body.place in FAILED_PLACES, live_copies(body, region)
    is_loss_certain = has_failed or body.requested is Step.FETCH
    if is_loss_certain and not copies:
        return Step.FETCH
    chosen = targets(body, region)
    if region.own in chosen:
        is_handed_over = copies >= len(chosen) and any(
            state.is_leaving and state.is_up and node in body.nodes
            for node, state in region.members.items()
        )
        # While its table is filled, a node probably has its share, but not that of a lost node.
        is_missing = region.members[region.own].is_known or not body.nodes <= region.members.keys()
        is_due = is_missing and not is_handed_over
        return Step.FETCH if is_due or is_loss_certain else Step.WATCH
    if has_failed and is_protected(body, region):
        return Step.FORGET
    return Step.KEEP if is_settled(body, region) else Step.WATCH


def wanted_copies(body: BodyState, region: RegionState) -> int:
    return (region.copies if body.pieces else 0) or max(1, len(holders_of(body, region)))


def is_settled(body: BodyState, region: RegionState) -> bool:
    """Return whether only a change of the map or of a table can bring work for a body."""
    if body.pieces:
        return piece_steps.PieceWork(body, region).is_settled
    if body.place in FAILED_PLACES:
        return False
    counted = body.nodes.intersection(region.members)
    return body.use is not Use.NEEDED or counted == frozenset(holders_of(body, region))


def has_right_count(body: BodyState, region: RegionState) -> bool:
    """Like `is_settled`, but stand-ins count too: the body only waits for room on a holder."""
    if body.pieces:
        return is_settled(body, region)
    has_enough = len(body.nodes.intersection(region.members)) == wanted_copies(body, region)
    return is_settled(body, region) or (has_enough and body.place not in FAILED_PLACES)


def live_copies(body: BodyState, region: RegionState) -> int:
    if body.pieces:
        return piece_steps.strength(body.pieces.held, region.up, region)
    return len(body.nodes & region.up)


def is_protected(body: BodyState, region: RegionState) -> bool:
    return live_copies(body, region) >= wanted_copies(body, region)


def may_drop(
    body: BodyState, region: RegionState, confirmed: Mapping[str, Collection[Piece]]
) -> bool:
    """Return whether the marked files may go; nodes have read the `confirmed` since the mark."""
    if decide(body, region) is not Step.DROP:
        return False
    if body.pieces:
        return piece_steps.PieceWork(body, region).is_proven_by(confirmed)
    return all(WHOLE in confirmed.get(node, ()) for node in targets(body, region))
