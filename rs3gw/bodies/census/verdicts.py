"""Runs the `Decision` for the census, once for all bodies that are alike.

Most bodies of a round are new writes, and differ only in their holders and in which of those have
reported so far. A region of five nodes has a few dozen such cases, however many bodies it gets.
"""

from collections.abc import Hashable
from dataclasses import dataclass

from rs3gw.bodies.census import body_states
from rs3gw.bodies.census.body_rows import Body, Count, Facts
from rs3gw.bodies.census.body_states import View
from rs3gw.bodies.core import holdings
from rs3gw.bodies.core.body_facts import BodyState, RegionState, Step, Use
from rs3gw.bodies.core.body_steps import Decision
from rs3gw.bodies.core.holdings import Holding
from rs3gw.bodies.core.likeness import Likeness
from rs3gw.bodies.core.present_files import strength
from rs3gw.bodies.core.write_plans import code_for

# At most this many verdicts are kept for reuse. Each takes a few kilobytes, and the new writes of
# twenty nodes with two copies need about so many.
VERDICTS_MAX = 1000
# These steps never get an item in the queue.
STEPS_WITHOUT_WORK = (Step.KEEP, Step.WATCH)


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """What the census has to record for each of the bodies that are alike.

    Attributes:
        decision: It was made for the first of those bodies, and has the size of that body only.
        count: The body's new row of `RegionBody`; None if the body needs no row.
        keeps_time: Whether the new row keeps the `since_ms` of the old row.
        own_files: This node's files, if they have changed and must be reported; otherwise None.
        is_loss: Whether this node has lost a file, and the body now lacks protection.
        concerns_queue: Whether the body has an item or a mark, or may need an item.
    """

    decision: Decision
    step: Step
    count: Count | None
    keeps_time: bool
    own_files: Holding | None
    is_loss: bool
    concerns_queue: bool


class Verdicts:
    """Gives the verdicts on bodies for one view of the region, and lasts no longer than the view.

    Args:
        requested: The step that a job asks for; with `disk`, for the files on that disk.
    """

    def __init__(self, view: View, requested: Step | None = None, disk: str = "") -> None:
        self._view, self._requested, self._disk = view, requested, disk
        self._likeness = Likeness(view.region)
        self._known: dict[tuple[Facts, Hashable], Verdict] = {}

    def on(self, body: Body) -> Verdict:
        """Return the verdict on an earlier body that was like this body, or else a new verdict."""
        plan = self._view.plan
        # No other body has the same item, and hardly any has its pieces in the same places.
        if body.facts.item or code_for(plan, body.size_bytes) > 1:
            return self._new_verdict(body)
        holders = plan.holders(body.sha256, self._view.region.factor)
        likeness = self._likeness.of(body.size_bytes, holders)
        if likeness is None:
            return self._new_verdict(body)
        verdict = self._known.get((body.facts, likeness))
        if verdict is None:
            verdict = self._new_verdict(body)
            if len(self._known) < VERDICTS_MAX:
                self._known[body.facts, likeness] = verdict
        return verdict

    def _new_verdict(self, body: Body) -> Verdict:
        facts, region = body.facts, self._view.region
        state = body_states.state_of(body, self._view)
        if wanted := _request_for(facts, state, self._requested):
            state.requested, state.requested_disk = wanted, self._disk
        decision = _decide(state, region)
        step = decision.step_with_mark() if facts.is_marked else decision.step
        old, new = facts.last_count, _new_count(facts, decision, region)
        had, has = (count.held.get(region.own, ()) if count else () for count in (old, new))
        has_lost_file = bool(holdings.pieces_in(had) - holdings.pieces_in(has))
        return Verdict(
            decision=decision,
            step=step,
            count=new,
            keeps_time=bool(old and new and _keeps_time(old, new, decision, region)),
            own_files=None if had == has else has,
            is_loss=has_lost_file and state.use is Use.NEEDED and not decision.wanted.is_protected,
            concerns_queue=bool(facts.item or facts.is_marked or step not in STEPS_WITHOUT_WORK),
        )


def _request_for(facts: Facts, state: BodyState, by_job: Step | None) -> Step | None:
    """Return a new request for a body; the request of an error is never replaced."""
    if by_job is Step.SEND and state.requested is not Step.CHECK:
        return by_job
    if facts.item and facts.item.kind == Step.DELETE and state.use is not Use.UNUSED:
        # Its file may be in the trash already.
        return Step.STAT
    return None if state.requested else by_job


def _decide(state: BodyState, region: RegionState) -> Decision:
    """Decide about a body, and note in its state if the body is protected for the first time."""
    decision = Decision(state, region)
    if state.was_protected or not decision.wanted.is_protected:
        return decision
    state.was_protected = True
    return decision if decision.is_settled else Decision(state, region)


def _new_count(facts: Facts, decision: Decision, region: RegionState) -> Count | None:
    """Return the row that the census keeps for a body; None if it keeps no row."""
    state = decision.body
    is_needed = state.use is Use.NEEDED
    if (state.is_inline and state.nodes <= {region.own}) or not (is_needed or state.held):
        return None
    nodes, files = holdings.to_row(state.held, region.up)
    return Count(
        nodes=nodes,
        holdings=files,
        is_needed=is_needed,
        is_settled=decision.is_settled,
        has_right_count=decision.has_right_count,
        was_protected=state.was_protected,
        had_object=facts.has_object or bool(facts.last_count and facts.last_count.had_object),
    )


def _keeps_time(old: Count, new: Count, decision: Decision, region: RegionState) -> bool:
    """Return whether a body is needed as before, and has the same nodes or had too few copies."""
    if old.is_needed != new.is_needed:
        return False
    if old.nodes == new.nodes:
        return True
    wanted = decision.wanted
    if wanted.is_plain:
        return len(old.nodes.split()) < wanted.copy_count
    if wanted.is_protected:
        return not old.is_settled
    return strength(old.held, region.up, region) < wanted.copy_count
