"""The checks of a connection test, each with advice."""

from collections.abc import Iterable
from dataclasses import asdict, dataclass
from enum import StrEnum
from functools import partial

SKEW_WARN_SECONDS = 5.0
# S3 refuses signatures that are further off than 15 minutes.
SKEW_FAIL_SECONDS = 300.0


class Verdict(StrEnum):
    OK = "ok"
    WARNING = "warning"
    FAILED = "failed"


@dataclass(frozen=True, slots=True, kw_only=True)
class Check:
    """One check of a connection test. `name` is for programs, the other texts are for people.

    Attributes:
        found: What the check observed.
        meaning: What that means for replication; "" if all is well.
    """

    name: str
    title: str
    verdict: Verdict
    found: str = ""
    meaning: str = ""
    advice: str = ""

    def to_json(self) -> dict[str, str]:
        return {name: str(text) for name, text in asdict(self).items()}


def worst_verdict(verdicts: Iterable[str]) -> Verdict:
    """Return the worst of some verdicts; OK when there are none."""
    order = list(Verdict)
    return max((Verdict(verdict) for verdict in verdicts), key=order.index, default=Verdict.OK)


def clock_check(ahead_seconds: float | None, where: str) -> Check:
    """Check another clock's skew (positive: ahead; negative: behind; None: unknown)."""
    result = partial(Check, name="clock", title=f"Clock of {where}")
    if ahead_seconds is None:
        return result(
            verdict=Verdict.WARNING,
            found="it does not report its time",
            meaning="A wrong clock there would not be noticed.",
        )
    skew_seconds = abs(ahead_seconds)
    found = f"{skew_seconds:.0f} s {'ahead of' if ahead_seconds > 0 else 'behind'} this node"
    if skew_seconds < SKEW_WARN_SECONDS:
        return result(verdict=Verdict.OK, found=found)
    return result(
        verdict=Verdict.FAILED if skew_seconds >= SKEW_FAIL_SECONDS else Verdict.WARNING,
        found=found,
        meaning="Signatures with a time that is too far off are refused.",
        advice="Synchronize the clocks of both machines with NTP.",
    )
