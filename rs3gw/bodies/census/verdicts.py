"""Decides what the census records for each body, and reuses the result for similar bodies.

A *body* is the stored bytes of an object. The nodes of the region (the cluster) keep it as files,
which are whole copies or erasure-coded pieces. The *census* is the background task that counts
these files and queues repairs. For each body, it calls `Verdicts.on` and stores the `Verdict`.

For example, a body should have copies on nodes A and B, and only A has one. On node B:

1. `body.facts` has what B's database knows about the body, including the previous count.
2. A `Decision` compares the files that exist with those that should exist. The body is not
   *protected*, because the running nodes have too few copies. It is not *settled* either, which
   would mean that it needs no repair and no move.
3. The verdict has the body's new `Count`, a database row that says that A has a copy, and B's next
   `Step`, which is to fetch a copy.

A `Decision` is too costly to compute for every write. But most bodies that the census looks at are
new writes. They differ only in their *holders* (the nodes that should store them), and in which
holders have reported their copy so far. A region of five nodes has a few dozen such cases, however
many bodies it gets. So one verdict is cached per case.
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
from rs3gw.bodies.core.write_plans import data_piece_count_for

# How many verdicts are cached at most. Each takes a few kilobytes, and the new writes of twenty
# nodes with two copies produce about this many different cases.
VERDICTS_MAX = 1000
# These steps mean that this node has nothing to do, so they never get an item in the repair queue.
STEPS_WITHOUT_WORK = (Step.KEEP, Step.WATCH)


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """What the census has to record for a body. Similar bodies share one verdict.

    Attributes:
        decision: The decision behind the verdict. It was made for the first of the similar bodies,
            so `decision.body.size_bytes` is valid only for that body.
        step: This node's next step for the body.
        count: The body's new row in the census's table `RegionBody`; None if it needs no row.
        keeps_time: Whether the new row keeps the old row's `since_ms`; see `_keeps_since_ms`.
        own_files: This node's files, if they have changed and must be reported to the other
            nodes; otherwise None.
        is_loss: Whether this node has lost a file of a body that an object or an upload needs, and
            the body is not protected now.
        concerns_queue: Whether the repair queue must be updated: the body has an item there, may
            need an item, or has a file that is marked as about to be deleted.
    """

    decision: Decision
    step: Step
    count: Count | None
    keeps_time: bool
    own_files: Holding | None
    is_loss: bool
    concerns_queue: bool


class Verdicts:
    """Computes and caches verdicts for one snapshot of the region.

    Args:
        view: The snapshot: the nodes, this node's disks, and `plan`, which gives a body's holders.
            A new snapshot needs a new instance.
        requested: A step that is requested for every body given to `on`, or None. The request comes
            from a job, which is a long task over many bodies, such as emptying a disk.
        disk: The ID of the disk whose files the requested step concerns; "" for no certain disk.
    """

    def __init__(self, view: View, requested: Step | None = None, disk: str = "") -> None:
        self._view = view
        self._requested = requested
        self._disk = disk
        self._likeness = Likeness(view.region)
        self._cache: dict[tuple[Facts, Hashable], Verdict] = {}

    def on(self, body: Body) -> Verdict:
        """Return the verdict for a body, from the cache if a similar body was seen before."""
        # Caching is useless if the body has an item in the repair queue, because the item makes the
        # facts unique. It is also useless for erasure-coded bodies, because hardly any two of them
        # have their pieces in the same places.
        if body.facts.item or _is_erasure_coded(body, self._view):
            return self._new_verdict(body)
        replication_factor = self._view.region.factor
        holders = self._view.plan.holders(body.sha256, replication_factor)
        # `likeness` is equal for bodies whose sizes and holders lead to the same decision.
        likeness = self._likeness.of(body.size_bytes, holders)
        if likeness is None:
            # The body may not fit on a node, or has too few holders. The decision may then depend
            # on the body's exact size, or on nodes beyond its holders.
            return self._new_verdict(body)
        # `body.facts` includes neither the hash nor the size, so many bodies have equal facts.
        cache_key = (body.facts, likeness)
        verdict = self._cache.get(cache_key)
        if verdict is None:
            verdict = self._new_verdict(body)
            if len(self._cache) < VERDICTS_MAX:
                self._cache[cache_key] = verdict
        return verdict

    def _new_verdict(self, body: Body) -> Verdict:
        """Compute the verdict for a body, without the cache."""
        facts, region = body.facts, self._view.region
        # Decide on this node's step. `state` is the input of `Decision`, built from the facts.
        state = body_states.state_of(body, self._view)
        if new_request := _step_to_request(facts, state, self._requested):
            state.requested, state.requested_disk = new_request, self._disk
        decision = _decide_and_note_protection(state, region)
        # A node marks a spare file before deleting it, so a mark shows a deletion that is under way
        # or has crashed. `step_with_mark` finishes that deletion, unless a check or a send is due.
        step = decision.step_with_mark() if facts.is_marked else decision.step

        # Count the body's files, and compare this node's files with the previous count.
        old_count, new_count = facts.last_count, _new_count(facts, decision, region)
        # `held` maps each node's ID to its files of the body, and `region.own` is this node's ID.
        own_files_before = old_count.held.get(region.own, ()) if old_count else ()
        own_files_now = new_count.held.get(region.own, ()) if new_count else ()
        # `pieces_in` gives the set of files, whole copies too, without their disks. So a file that
        # has only moved to another disk is not lost.
        lost_files = holdings.pieces_in(own_files_before) - holdings.pieces_in(own_files_now)
        return Verdict(
            decision=decision,
            step=step,
            count=new_count,
            keeps_time=bool(
                old_count and new_count and _keeps_since_ms(old_count, new_count, decision, region)
            ),
            own_files=None if own_files_before == own_files_now else own_files_now,
            # `decision.wanted` is the body's target, and `is_protected` says whether it is met.
            is_loss=bool(lost_files)
            and state.use is Use.NEEDED
            and not decision.wanted.is_protected,
            concerns_queue=bool(facts.item or facts.is_marked or step not in STEPS_WITHOUT_WORK),
        )


def _is_erasure_coded(body: Body, view: View) -> bool:
    """Return whether a body of this size is to be stored as pieces instead of whole copies."""
    data_piece_count = data_piece_count_for(view.plan, body.size_bytes)
    return data_piece_count > 1


def _step_to_request(facts: Facts, state: BodyState, job_request: Step | None) -> Step | None:
    """Return the step to request for a body; None to leave the body's present request as it is.

    The first of these rules that applies decides:

    1. A job asks for `SEND` (hand the files to other nodes), because this node leaves the region.
       That replaces any earlier request except `CHECK` (verify the file's bytes).
    2. The body was queued for deletion, but is in use again. Then `STAT` is requested, which looks
       whether the file is still there.
    3. Any other request of a job applies only if the body has no earlier request.

    Args:
        job_request: The step that a job asks for, or None. The earlier one is `state.requested`.
    """
    if job_request is Step.SEND and state.requested is not Step.CHECK:
        return job_request
    if facts.item and facts.item.kind == Step.DELETE and state.use is not Use.UNUSED:
        # A deletion that was interrupted by a crash may have moved the file to the disk's trash.
        return Step.STAT
    return None if state.requested else job_request


def _decide_and_note_protection(state: BodyState, region: RegionState) -> Decision:
    """Return the decision for a body, and set `state.was_protected` if the body is protected now.

    `was_protected` says that the body is no longer a new write that waits for its first copies.
    `Decision` reads this flag, because a new write may also use the disk space that is kept free
    for clients.
    """
    decision = Decision(state, region)
    if state.was_protected or not decision.wanted.is_protected:
        return decision
    state.was_protected = True
    # The flag has changed, so decide again if the body still needs a repair or a move.
    return decision if decision.is_settled else Decision(state, region)


def _new_count(facts: Facts, decision: Decision, region: RegionState) -> Count | None:
    """Return the row of `RegionBody` that the census keeps for a body; None if it keeps no row.

    No row is kept for a small body that is stored only in the database, nor for a body that is not
    needed and of which no node has a file.
    """
    state = decision.body
    # A body is needed if an object or an upload requires its files on the nodes. It is not needed
    # if nothing refers to it, or if its object has moved to an external store, for example.
    is_needed = state.use is Use.NEEDED
    if state.is_inline and state.nodes <= {region.own}:
        # The body belongs in the database (`is_inline`), and no other node has a whole copy of it.
        return None
    if not is_needed and not state.held:
        return None
    # Encode the files as the row's two text columns. `region.up` has the IDs of the running nodes.
    nodes_text, holdings_text = holdings.to_row(state.held, region.up)
    return Count(
        nodes=nodes_text,
        holdings=holdings_text,
        is_needed=is_needed,
        is_settled=decision.is_settled,
        # True if the body is settled, or has the right files but some are on substitute nodes.
        has_right_count=decision.has_right_count,
        was_protected=state.was_protected,
        # Whether an object has ever referred to the body. If none has, the object may still be on
        # its way to this node, so the other nodes are asked before the body is deleted.
        had_object=facts.has_object or bool(facts.last_count and facts.last_count.had_object),
    )


def _keeps_since_ms(old: Count, new: Count, decision: Decision, region: RegionState) -> bool:
    """Return whether a body's new count keeps the timestamp `since_ms` of the old count.

    The timestamp says since when the body has been unused, or short of files. It tells a new write,
    whose copies are still on their way, from a body that has long lacked copies.

    For example, a body should have three copies. If it goes from three copies to two, a shortage
    begins, and the timestamp restarts. If it then loses another copy or regains the third, the
    timestamp is kept, because no new shortage begins.
    """
    if old.is_needed != new.is_needed:
        return False
    # `Count.nodes` is a text with one word for each counted copy or piece.
    if old.nodes == new.nodes:
        return True

    # The files have changed. Keep the timestamp only if the old count already fell short.
    target = decision.wanted
    if target.is_plain:
        # Ordinary replication, with at most one whole copy per node: count the old copies,
        # including those on stopped nodes.
        old_copy_count = len(old.nodes.split())
        return old_copy_count < target.copy_count
    # From here on, the body has erasure-coded pieces, or several copies on one node.
    if target.is_protected:
        # There are enough files now. The old count fell short if any repair or move was pending.
        return not old.is_settled
    # There are too few files now. `strength` converts the old files on running nodes into copies:
    # six pieces of which four are needed are worth three copies, as both survive two failed disks.
    old_worth_in_copies = strength(old.held, region.up, region)
    return old_worth_in_copies < target.copy_count
