"""Compares the shared settings of two regions, and decides which region sends one again."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from replication.core.register_sharing import Comparison
from replication.regions.core.shares import PERSON_SCOPE, TOKEN_SCOPE

CLASS_SCOPE = "storage_class"
NAMES_MAX = 100
CLASSES = Comparison("storage_classes", "Storage classes")


class Summary(NamedTuple):
    """One setting of a region, without its content.

    Attributes:
        digest: Of the content; "" if the setting was deleted.
        identity: Distinguishes people or targets of the same name.
        is_own: Whether its region keeps it to itself.
        label: How people know it, if not by its name.
        whole_hlc: When a value that merges by field was created; 0 for others.
    """

    digest: str
    hlc: int = 0
    revocations: int = 0
    identity: str = ""
    is_own: bool = False
    label: str = ""
    whole_hlc: int = 0


Summaries = Mapping[str, Summary]
_ABSENT = Summary("", hlc=-1)


@dataclass(frozen=True, slots=True, kw_only=True)
class Difference:
    """How one kind of settings compares in two regions.

    Attributes:
        count_here, count_there: Without taken names, and those that a region keeps to itself.
        different: How many are missing on one side or differ; `names` has the first of them.
        taken: Names under which each region has its own; they do not count as different.
        advice: What to do about `names` and `taken`; "" if both are empty.
    """

    kind: str
    label: str
    count_here: int
    count_there: int
    different: int
    names: Sequence[str]
    taken: Sequence[str]
    advice: str


def compare(kind: Comparison, ours: Summaries, theirs: Summaries) -> Difference:
    differing = differing_names(ours, theirs)
    taken = {name for name in ours.keys() & theirs if _is_name_conflict(ours[name], theirs[name])}
    return Difference(
        kind=kind.name,
        label=kind.label,
        count_here=sum(
            bool(_shared_digest(one)) for name, one in ours.items() if name not in taken
        ),
        count_there=sum(
            bool(_shared_digest(one)) for name, one in theirs.items() if name not in taken
        ),
        different=len(differing),
        names=[
            ours.get(name, _ABSENT).label or theirs.get(name, _ABSENT).label or name
            for name in differing[:NAMES_MAX]
        ],
        taken=sorted(taken)[:NAMES_MAX],
        advice=_advice(kind, differing, taken),
    )


def differing_names(ours: Summaries, theirs: Summaries) -> list[str]:
    pairs = {
        name: (ours.get(name, _ABSENT), theirs.get(name, _ABSENT)) for name in {*ours, *theirs}
    }
    return sorted(
        name
        for name, (here, there) in pairs.items()
        if _shared_digest(here) != _shared_digest(there) and not _is_name_conflict(here, there)
    )


def names_to_send(scope: str, ours: Summaries, theirs: Summaries) -> list[str]:
    """Return the differing settings that the region with `ours` must send again.

    Sending makes a delete or a whole value the newest, so a region must not send an outdated one.
    """
    return [
        name
        for name in differing_names(ours, theirs)
        if name in ours
        and not ours[name].is_own
        and _is_local_value_current(scope, ours[name], theirs.get(name, _ABSENT))
    ]


def _is_local_value_current(scope: str, ours: Summary, theirs: Summary) -> bool:
    if scope in (PERSON_SCOPE, TOKEN_SCOPE):
        # Their values decide which one wins, whichever is written later.
        return True
    if not (ours.digest and theirs.digest):
        return (ours.whole_hlc or ours.hlc) >= (theirs.whole_hlc or theirs.hlc)
    if ours.whole_hlc and theirs.whole_hlc:
        # Each may have a change that the other lacks.
        return True
    if ours.revocations != theirs.revocations:
        return ours.revocations > theirs.revocations
    return ours.hlc >= theirs.hlc


def _shared_digest(summary: Summary) -> str:
    return "" if summary.is_own else summary.digest


def _is_name_conflict(ours: Summary, theirs: Summary) -> bool:
    is_other = ours.is_own != theirs.is_own or ours.identity != theirs.identity
    return bool(ours.digest and theirs.digest and is_other)


def _advice(kind: Comparison, differing: Sequence[str], taken: Collection[str]) -> str:
    sentences = []
    if differing and kind == CLASSES:
        sentences.append("Storage classes are not shared. Create each one in both regions.")
    elif differing:
        sentences.append("Changes may be on their way. If the difference stays, send them again.")
    if taken:
        sentences.append(
            "Each region keeps its own under a name that is taken. To share one, rename or delete "
            "the other, and send again."
        )
    return " ".join(sentences)
