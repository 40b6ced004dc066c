"""Answers the question "What may fail without a loss of data?", in figures and in sentences.

The web admin, the REST API and the command line all show this one answer for a region (a cluster of
nodes). The module `region_answers` collects the `FailureFacts` and calls `answer`, which does no
I/O. The answer has two halves:

- Stored objects. An object is stored as *files* on several disks, which are whole copies or pieces
  of an erasure code. From the counted files follows the `Margin`: how many more disks, and how many
  more nodes, may fail without the loss of any object.
- New writes. A write that was just confirmed may not have all its files yet. Its write mode (async,
  quorum or sync) makes a `Promise`: how many nodes may fail before such a write is lost, and how
  many before writes are refused.

A *disk* is a place where a node stores files. A *drive* is the hardware below a disk, and several
nodes may share one. A *zone* is a group of nodes that can fail together, such as a rack.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from replication.log.core.durability import Durability, Promise
from replication.repair.core import drive_sharing, failure_margins, goal_words
from replication.repair.core.drive_sharing import Sharing
from replication.repair.core.failure_margins import Margin
from replication.repair.core.repair_outlook import format_nodes
from rs3gw.bodies.core.copy_tally import Tally
from rs3gw.bodies.core.piece_plans import PiecePlan
from rs3gw.bodies.core.schemes import BY_FACTOR

# How many buckets a sentence names before it says "and N more".
BUCKETS_NAMED_MAX = 3


@dataclass(frozen=True, slots=True, kw_only=True)
class MayFail:
    """What may fail from now on, as counted. What has failed already is not in these numbers.

    Attributes:
        headline: How many objects are unreadable, or else what may still fail.
        detail: Sentences on a protection below the wanted one, and on nodes that fail together.
        writes: Sentences on what each write mode survives.
        unknown: Sentences on what the answer could not take into account.
        tone: The colour in which the answer is shown: "ok", "info", "warn" or "bad".
        disks: How many disks may fail without the loss of a stored object; None if not known yet.
        nodes: How many nodes may fail without the loss of a stored object; None if not known yet.
        nodes_without_losing_writes: Like `nodes`, but also covers writes that were just confirmed.
        nodes_without_refusing_writes: How many nodes may stop while writes go on; None if writes
            have stopped already.
        is_as_wanted: Whether `disks` and `nodes` equal the wanted protection; None if not known.
    """

    headline: str
    detail: str
    writes: str
    unknown: str
    tone: str
    disks: int | None
    nodes: int | None
    nodes_without_losing_writes: int | None
    nodes_without_refusing_writes: int | None
    is_as_wanted: bool | None


@dataclass(frozen=True, slots=True, kw_only=True)
class FailureFacts:
    """The inputs from which `answer` works out what may fail.

    Attributes:
        tally: The counted copies and pieces of all objects.
        plan: The wanted protection, and the nodes and disks that provide it.
        sharing: Which nodes share machines or drives, and so fail together.
        durability: The `Promise` of the region's own write mode (`Durability` is a subclass). It
            also has the number of nodes (`members`), how many of them are down (`members_down`),
            and the promises for the buckets that have another mode (`other_modes`).
        has_failures: Whether a disk has failed, or objects have fewer copies than wanted.
        unreadable_objects: How many objects cannot be read from the working disks.
        is_exact: Whether `unreadable_objects` is an exact count, and not an estimate.
        silent_nodes: The nodes that do not answer.
        with_silent_disks: The nodes with a disk that hangs, or whose files are still being read.
        spare_drives: How many drives may fail before the only node has lost its secret key; None
            if that does not depend on them.
    """

    tally: Tally
    plan: PiecePlan
    sharing: Sharing
    durability: Durability
    has_failures: bool = False
    unreadable_objects: int = 0
    is_exact: bool = True
    silent_nodes: frozenset[str] = frozenset()
    with_silent_disks: frozenset[str] = frozenset()
    spare_drives: int | None = None


def answer(facts: FailureFacts) -> MayFail:
    """Return what may fail, given the counted files, the shared drives and the write modes."""
    # This is the margin of the least protected object, among the stored ones and the next one that
    # would be written. It is None while files, or possible losses of files, are being counted.
    margin = failure_margins.counted(facts.tally, facts.plan, facts.sharing)
    if margin is not None and facts.spare_drives is not None:
        margin = Margin(disks=min(margin.disks, facts.spare_drives), nodes=margin.nodes)
    if facts.unreadable_objects:
        # With unreadable objects nothing more may fail, even if the count is not finished.
        margin = Margin(disks=0, nodes=0)
    # A counted margin never exceeds the wanted one, so any difference is a shortfall.
    is_as_wanted = None if margin is None else margin == failure_margins.wanted(facts.plan)
    region_promise: Promise = facts.durability
    spare_nodes = _spare_nodes(region_promise, facts.durability)
    return MayFail(
        headline=_headline(facts, margin),
        detail=" ".join(_remarks(facts, is_as_wanted=is_as_wanted)),
        writes=" ".join(_about_writes(facts.durability, margin)),
        unknown=" ".join(_unknowns(facts)),
        tone=_tone(facts, margin, is_as_wanted=is_as_wanted),
        disks=None if margin is None else margin.disks,
        nodes=None if margin is None else margin.nodes,
        nodes_without_losing_writes=_losable_nodes(region_promise, margin),
        nodes_without_refusing_writes=spare_nodes if spare_nodes >= 0 else None,
        is_as_wanted=is_as_wanted,
    )


def margin_text(margin: Margin, *, has_other_nodes: bool, has_failures: bool = False) -> str:
    """Return a margin in words, such as "2 disks or one node may fail".

    Args:
        has_other_nodes: Whether the region has several nodes. If not, nodes are not mentioned.
        has_failures: Whether something has already failed. The text then says "2 more disks".
    """
    more = " more" if has_failures else ""
    no = "no further" if has_failures else "no"
    disks, nodes = _amount(margin.disks, "disk", more), _amount(margin.nodes, "node", more)
    if margin.disks and margin.nodes:
        return f"{disks} or {nodes} may fail"
    if margin.nodes:
        return f"{nodes} may fail, but {no} disk"
    if margin.disks:
        return f"{disks} may fail, but {no} node" if has_other_nodes else f"{disks} may fail"
    return f"{no} disk or node may fail" if has_other_nodes else f"{no} disk may fail"


def _amount(number: int, noun: str, more: str = "") -> str:
    """Return words such as "one disk" or "2 more nodes"; `more` is "" or " more"."""
    return f"one{more} {noun}" if number == 1 else f"{number}{more} {noun}s"


def _headline(facts: FailureFacts, margin: Margin | None) -> str:
    """Return the first line: how many objects are unreadable, or else what may still fail."""
    if count := facts.unreadable_objects:
        objects = "1 object" if count == 1 else f"{count:,} objects"
        about = "" if facts.is_exact else "About "
        return f"{about}{objects} cannot be read from the working disks of this region"
    if margin is None:
        return "What may fail is not known yet"
    text = margin_text(
        margin,
        has_other_nodes=facts.durability.members > 1,
        has_failures=facts.has_failures or bool(facts.silent_nodes),
    )
    return f"Every object is readable; {text}"


def _tone(facts: FailureFacts, margin: Margin | None, *, is_as_wanted: bool | None) -> str:
    """Return the colour in which the answer is shown. The first rule that applies decides.

    - "bad": Objects are unreadable, or something has failed and nothing more may fail.
    - "warn": Something has failed, or a protection goal that an operator has set is not met.
    - "ok": The protection is as wanted, and at least one disk may fail.
    - "info": Anything else, such as a healthy node with a single disk, or an unknown margin.
    """
    has_failures_or_silent_nodes = facts.has_failures or bool(facts.silent_nodes)
    is_margin_used_up = has_failures_or_silent_nodes and margin == Margin(disks=0, nodes=0)
    if facts.unreadable_objects or is_margin_used_up:
        return "bad"
    # `BY_FACTOR` is the default that applies until an operator sets a protection goal.
    has_chosen_goal = facts.plan.goal is not BY_FACTOR
    if has_failures_or_silent_nodes or (is_as_wanted is False and has_chosen_goal):
        return "warn"
    survives_a_disk = margin is not None and margin.disks > 0
    return "ok" if is_as_wanted and survives_a_disk else "info"


def _remarks(facts: FailureFacts, *, is_as_wanted: bool | None) -> Iterator[str]:
    """Yield sentences on a protection below the wanted one, and on nodes that fail together."""
    if is_as_wanted is False:
        # `goal_headline` has the form "Protection against ...".
        goal_headline = goal_words.protection(facts.plan)
        yield f"The wanted {goal_headline.lower()} does not hold now."
    yield from drive_sharing.remarks(facts.sharing)


def _unknowns(facts: FailureFacts) -> Iterator[str]:
    """Yield a sentence for each thing that the answer could not take into account."""
    if facts.silent_nodes:
        yield (
            f"No answer from {format_nodes(facts.silent_nodes)}: the state of the disks there is "
            "unknown, and they do not count."
        )
    if facts.with_silent_disks:
        yield (
            f"The files on a disk of {format_nodes(facts.with_silent_disks)} are unknown and do "
            "not count, because the disk hangs or is still being read."
        )
    uncounted_nodes = facts.tally.unknown
    possible_losses_by_node = facts.tally.doubtful
    # `is_counted` is false while the files of `uncounted_nodes` could still change the result.
    if not facts.tally.is_counted:
        yield f"The files of {format_nodes(uncounted_nodes)} are still being counted."
    elif possible_losses_by_node:
        names = format_nodes(frozenset(possible_losses_by_node))
        yield f"Files that may be lost or damaged are still being counted on {names}."
    # `under_way` has the objects whose files are still arriving. `has_unread` means that changes of
    # files are waiting to be counted.
    has_uncounted_writes = facts.tally.under_way or facts.tally.has_unread
    if has_uncounted_writes:
        yield "The latest writes are not counted yet."
    sentence_on_unknown_drives = drive_sharing.unknown(facts.sharing)
    if sentence_on_unknown_drives:
        yield sentence_on_unknown_drives


def _spare_nodes(promise: Promise, durability: Durability) -> int:
    """Return how many more nodes may stop while writes go on; negative if writes have stopped.

    `promise` belongs to one write mode, and assumes that all nodes are up. `durability` only says
    how many nodes are down, which use up part of the promised number.
    """
    return promise.nodes_without_refusing_writes - durability.members_down


def _losable_nodes(promise: Promise, margin: Margin | None) -> int | None:
    """Return how many nodes may fail without the loss of any confirmed write, new or old.

    Return None while the margin is not known. Nodes that are down need not be subtracted: the
    margin already leaves out their files, and only nodes that are up can confirm a new write.
    """
    return None if margin is None else min(margin.nodes, promise.nodes_without_data_loss)


def _about_writes(durability: Durability, margin: Margin | None) -> Iterator[str]:
    """Yield a sentence on the failures that each write mode survives; none for a single node."""
    if durability.members == 1:
        return
    region_promise: Promise = durability
    yield f"In {region_promise.mode} mode, {_promise_text(region_promise, durability, margin)}."
    for promise in durability.other_modes:
        names = _bucket_names(promise.buckets, promise.bucket_count)
        yield f"In {names} ({promise.mode} mode), {_promise_text(promise, durability, margin)}."


def _promise_text(promise: Promise, durability: Durability, margin: Margin | None) -> str:
    """Return a clause that says when writes stop in one mode, and when they can be lost.

    An example is "writes go on after the loss of one node, and a confirmed write survives the loss
    of one node". The part on lost writes is left out while the margin is not known.
    """
    spare, losable = _spare_nodes(promise, durability), _losable_nodes(promise, margin)
    if spare < 0:
        return "writes are refused until more nodes are up"
    more = " more" if durability.members_down else ""
    # A promise's `zone_without_...` fields say whether any one zone may fail. Both are None if the
    # nodes have no zones. The fields assume that all nodes are up, and are not used otherwise.
    mentions_zones = not durability.members_down and promise.zone_without_data_loss is not None
    if spare:
        zone = _zone_text(may_fail=promise.zone_without_refusing_writes) if mentions_zones else ""
        availability_text = f"writes go on after the loss of {_amount(spare, 'node', more)}{zone}"
    else:
        availability_text = f"writes stop if one{more} node is down"
    if losable is None:
        return availability_text
    are_new_writes_safe = promise.nodes_without_data_loss != 0
    # If new writes survive the loss of a node, `losable` can be 0 only because of stored objects.
    if losable == 0 and are_new_writes_safe:
        return (
            f"{availability_text}, but objects that lack copies now can be lost with one{more} node"
        )
    if losable == 0:
        return f"{availability_text}, and a write that was just confirmed can be lost with its node"
    zone = _zone_text(may_fail=promise.zone_without_data_loss) if mentions_zones else ""
    survived = _amount(losable, "node", more)
    return f"{availability_text}, and a confirmed write survives the loss of {survived}{zone}"


def _zone_text(*, may_fail: bool | None) -> str:
    """Return the end of a clause that says whether any one zone, no matter which, may fail too."""
    return " or a whole zone" if may_fail else " (but not every zone)"


def _bucket_names(names: Sequence[str], count: int) -> str:
    """Return the first few bucket names, followed by how many of the `count` are not named."""
    listed = ", ".join(names[:BUCKETS_NAMED_MAX])
    if count > BUCKETS_NAMED_MAX:
        return f"{listed} and {count - BUCKETS_NAMED_MAX:,} more"
    return listed
