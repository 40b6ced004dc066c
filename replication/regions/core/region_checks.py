"""The checks of a connection test, each with advice."""

from collections.abc import Iterable
from dataclasses import asdict, dataclass
from enum import StrEnum

SKEW_WARN_SECONDS = 5.0
# S3 refuses signatures that are further off than 15 minutes.
SKEW_FAIL_SECONDS = 300.0


class Verdict(StrEnum):
    OK = "ok"
    WARNING = "warning"
    FAILED = "failed"


@dataclass(frozen=True, slots=True, kw_only=True)
class Check:
    """One check of a connection test.

    Attributes:
        name: Short and stable, for programs.
        title: What was tried, for people.
        found: What was seen.
        meaning: What that means for replication; "" when all is well.
        advice: What to do; "" when nothing.
    """

    name: str
    title: str
    verdict: Verdict
    found: str = ""
    meaning: str = ""
    advice: str = ""

    def to_json(self) -> dict[str, str]:
        return {name: str(text) for name, text in asdict(self).items()}


def worst(verdicts: Iterable[str]) -> Verdict:
    """Return the worst of some verdicts; OK when there are none."""
    order = list(Verdict)
    return max((Verdict(verdict) for verdict in verdicts), key=order.index, default=Verdict.OK)


def clock_check(ahead_seconds: float | None, where: str) -> Check:
    """Judge how far another clock is ahead (negative: behind; None: unknown)."""
    title = f"Clock of {where}"
    if ahead_seconds is None:
        return Check(
            name="clock",
            title=title,
            verdict=Verdict.WARNING,
            found="it does not report its time",
            meaning="A wrong clock there would not be noticed.",
        )
    word = "ahead of" if ahead_seconds > 0 else "behind"
    found = f"{abs(ahead_seconds):.0f} s {word} this node"
    size = abs(ahead_seconds)
    if size < SKEW_WARN_SECONDS:
        return Check(name="clock", title=title, verdict=Verdict.OK, found=found)
    return Check(
        name="clock",
        title=title,
        verdict=Verdict.FAILED if size >= SKEW_FAIL_SECONDS else Verdict.WARNING,
        found=found,
        meaning="Signatures with a time that is too far off are refused.",
        advice="Synchronize the clocks of both machines with NTP.",
    )
