"""Words the effects of a node's leave, resumption, rebuild or removal, for a confirmation page.

A node that leaves hands over its data first, and resuming cancels the leave. A rebuild fetches the
data that a node lacks. A removal takes a failed node out of the region, with whatever only that
node had. `outages.node_removal` collects the `Facts`, and this module turns them into sentences. A
body is the bytes of an object, stored as whole copies or as the pieces of an erasure code.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from cluster.core.voting_sets import majority
from replication.regions.outages.core.outage_effects import Outage
from replication.repair.core.room_for_copies import RoomCheck
from rs3gw.bodies.core.body_placement import Load, Move
from rs3gw.common.units import format_bytes, format_duration

# The most names of buckets or nodes that one sentence lists.
NAMED_MAX = 3


class Step(StrEnum):
    """An operator's action on a node."""

    LEAVE = "leave"
    RESUME = "resume"
    REBUILD = "rebuild"
    REMOVE = "remove"


@dataclass(frozen=True, slots=True)
class Effect:
    """One effect of a step, as a sentence; `tone` is `ok`, `info`, `warn` or `bad`."""

    tone: str
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Facts:
    """The state of the region, and what a step would change in it.

    Attributes:
        node_id: The node that the step concerns.
        buckets: The number of buckets in the region.
        copies_before: The number of copies of each object that are kept now.
        copies_after: The number of copies that can be kept afterwards.
        protection: In a region that uses erasure codes, the effect to show in place of the copies.
        members: The number of nodes that count for a majority afterwards.
        answering: How many of those nodes can be reached.
        awaited_by: The nodes with a new disk that must copy from this node before they can join.
        outage: What stops working, has a single copy or cannot be read without the node.
        lost_keys: The first of the objects that cannot be read, each as `bucket/key`.
        moves: The data that has to move between nodes.
        seconds: How long the moves take; None if no speed is known.
        room: Whether the new copies fit.
        is_counted: Whether the region has finished counting the copies of its objects.
        missing: The bodies that the node itself lacks.
        held: The bodies that a rebuild checks on the node.
    """

    node_id: str
    buckets: int = 0
    copies_before: int = 1
    copies_after: int = 1
    protection: Effect | None = None
    members: int = 1
    answering: int = 1
    awaited_by: Sequence[str] = ()
    outage: Outage = field(
        default_factory=lambda: Outage(nodes=(), has_majority=True, only_there={})
    )
    lost_keys: Sequence[str] = ()
    moves: Sequence[Move] = ()
    seconds: float | None = None
    room: RoomCheck = RoomCheck()
    is_counted: bool = True
    missing: Load = Load()
    held: Load = Load()

    @property
    def moved(self) -> Load:
        """The total of all data that has to move."""
        total = Load()
        for move in self.moves:
            total = total.plus(move.load)
        return total


def predict_effects(step: Step, facts: Facts) -> tuple[Effect, ...]:
    """Return the effects of a step, the most harmful first."""
    order = ("bad", "warn", "info", "ok")
    return tuple(sorted(_EFFECTS_BY_STEP[step](facts), key=lambda effect: order.index(effect.tone)))


def _leave_effects(facts: Facts) -> Iterator[Effect]:
    if not facts.members:
        yield Effect("bad", "This is the only node: its data will no longer be available.")
        return
    yield from _copy_count_effects(facts)
    yield from _quorum_effects(facts)
    yield _data_move_effect(facts, "to the others first")
    yield from _room_effects(facts, "The node cannot leave")
    yield Effect(
        "ok",
        (
            f"{facts.node_id} leaves when the other nodes have all its data. Until then you can "
            "cancel the leave by resuming the node."
        ),
    )


def loss_sentences(facts: Facts) -> list[str]:
    """Return sentences on the objects that a removal loses and on how to keep them, or []."""
    count, name = facts.outage.unreadable_objects, facts.node_id
    if not count and facts.is_counted:
        return []
    loss = "The copies are not counted yet: this node may have the only ones."
    if count:
        objects = "1 object is" if count == 1 else f"{count:,} objects are"
        about = "" if facts.outage.is_exact else "About "
        more = count - len(facts.lost_keys)
        keys = ", ".join(facts.lost_keys) + (f" and {more:,} more" if more > 0 else "")
        loss = (
            f"{about}{objects} lost in this region without {name}"
            f"{f': {keys}' if facts.lost_keys else ''}. The nodes that answer have no copy, and "
            "too few pieces. `rs3gw protection list` names each, with 0 copies."
        )
    return [
        loss,
        f"Keep the disks of {name}. If they are healthy, mount them in another node and run "
        "`rs3gw disks add PATH --node NAME` for each, before or after the removal: their objects "
        "can then be read again.",
    ]


def _remove_effects(facts: Facts) -> Iterator[Effect]:
    is_loss = bool(facts.outage.unreadable_objects)
    yield from (Effect("bad" if is_loss else "warn", text) for text in loss_sentences(facts))
    lost = facts.outage.only_there.get(facts.node_id, 0)
    if lost:
        changes = "1 change exists" if lost == 1 else f"{lost:,} changes exist"
        yield Effect("bad", f"{changes} only on this node's disk.")
    if facts.awaited_by:
        names = _format_names(facts.awaited_by, "nodes")
        yield Effect(
            "bad",
            f"{names} can then join without it. Changes that only this node and other lost nodes "
            "had are gone for good.",
        )
    if is_loss and not facts.is_counted:
        yield Effect("warn", "The copies are not counted yet: this node may have the only ones.")
    # What is true of the other objects must not sound like a promise for the lost ones.
    yield from (one for one in _copy_count_effects(facts) if one.tone != "ok" or not is_loss)
    yield from _quorum_effects(facts)
    if not is_loss:
        yield _data_move_effect(facts, "between the others, to replace its copies")
    yield from _room_effects(facts, "The rest stays missing")
    yield Effect("info", f"If {facts.node_id} comes back, it is refused until it joins again.")


def _resume_effects(facts: Facts) -> Iterator[Effect]:
    yield Effect("ok", f"{facts.node_id} stays in the region and accepts new data again.")
    yield Effect(
        "info",
        "Extra copies that were already made on other nodes are removed in the background.",
    )


def _rebuild_effects(facts: Facts) -> Iterator[Effect]:
    yield Effect("info", f"The node checks that {_format_load(facts.held)} are on its disk.")
    known = (
        f", {_format_load(facts.missing)} as far as is known now" if facts.missing.bodies else ""
    )
    yield Effect("info", f"Missing objects are fetched from the other nodes{known}.")
    yield from _room_effects(facts, "The rest stays missing")
    yield Effect("ok", "Reads and writes continue. You can pause the job.")


_EFFECTS_BY_STEP = {
    Step.LEAVE: _leave_effects,
    Step.REMOVE: _remove_effects,
    Step.RESUME: _resume_effects,
    Step.REBUILD: _rebuild_effects,
}


def _copy_count_effects(facts: Facts) -> Iterator[Effect]:
    """Yield the effect on the number of copies of each object, or on the erasure code."""
    if facts.protection:
        yield facts.protection
        return
    after = facts.copies_after
    if after >= facts.copies_before:
        kept = "its copy" if after == 1 else f"its {after} copies"
        yield Effect("ok", f"Each object keeps {kept}.")
        return
    buckets = "1 bucket drops" if facts.buckets == 1 else f"{facts.buckets:,} buckets drop"
    left = "a single copy" if after == 1 else f"{after} copies"
    tone = "warn" if facts.buckets else "info"
    yield Effect(tone, f"{buckets} from {facts.copies_before} copies of each object to {left}.")


def _quorum_effects(facts: Facts) -> Iterator[Effect]:
    """Yield whether a majority still answers afterwards, and which buckets refuse writes."""
    needed = majority(facts.members)
    spare = facts.answering - needed
    counted = f"A majority is then {needed} of {facts.members}"
    if spare < 0:
        answer = "1 answers" if facts.answering == 1 else f"{facts.answering} answer"
        yield Effect("bad", f"{counted}, and only {answer}: quorum writes are refused.")
    elif spare == 0:
        yield Effect("warn", f"{counted}: no other node may fail.")
    else:
        yield Effect("ok", f"{counted}: {spare} more may fail.")
    refusing = facts.outage.refusing
    if refusing:
        word = "refuses" if len(refusing) == 1 else "refuse"
        yield Effect("bad", f"{_format_names(refusing)} {word} writes.")


def _data_move_effect(facts: Facts, where: str) -> Effect:
    """Return how much data moves and how long that takes. `where` completes the sentence."""
    if not facts.moved.bodies:
        return Effect("ok", "No data has to move.")
    size = format_bytes(facts.moved.size_bytes)
    time = "" if facts.seconds is None else f", about {format_duration(max(1, facts.seconds))}"
    return Effect("info", f"{size} move {where}{time}.")


def _room_effects(facts: Facts, otherwise: str) -> Iterator[Effect]:
    """Yield whether the data fits. `otherwise` says what happens if it does not."""
    if not facts.room.fits:
        yield Effect("bad", f"{facts.room.sentence} {otherwise} until you add a disk or a node.")
    elif facts.room.sentence:
        yield Effect("ok", facts.room.sentence)


def _format_load(load: Load) -> str:
    word = "body" if load.bodies == 1 else "bodies"
    return f"{load.bodies:,} {word} ({format_bytes(load.size_bytes)})"


def _format_names(names: Sequence[str], things: str = "buckets") -> str:
    more = len(names) - NAMED_MAX
    return ", ".join(names[:NAMED_MAX]) + (f" and {more} more {things}" if more > 0 else "")
