"""What one client was told by several nodes, and the pure check that one store could say it."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from tests.faults.chaos.history import ABSENT

# As at Amazon: the condition failed, or the write met another one in flight.
LOSING_STATUSES = (412, 409)


@dataclass(frozen=True, slots=True)
class Change:
    """A node acknowledged that a subject, such as an object or its tags, has a new value."""

    subject: str
    node: int
    value: str


@dataclass(frozen=True, slots=True)
class Sight:
    """A node showed the value of a subject, in the answer to some kind of request."""

    subject: str
    node: int
    value: str
    request: str


@dataclass(frozen=True, slots=True)
class Attempt:
    """One conditional write, and the status of its answer."""

    node: int
    value: str
    status: int


@dataclass(frozen=True, slots=True)
class Race:
    """Writes at the same time, with a condition that held before and that each of them ends."""

    subject: str
    condition: str
    attempts: tuple[Attempt, ...]

    @property
    def winners(self) -> list[Attempt]:
        return [attempt for attempt in self.attempts if attempt.status in (200, 204)]


@dataclass(frozen=True, slots=True)
class Surprise:
    """A request got no answer, or a status that a single store would not give."""

    node: int
    request: str
    answer: str


Record = Change | Sight | Race | Surprise


def violations(history: Iterable[Record]) -> Iterator[str]:
    """Yield what broke, as sentences. Each record began after the one before it had ended."""
    newest: dict[str, set[str]] = {}
    for record in history:
        match record:
            case Change():
                newest[record.subject] = {record.value}
            case Sight():
                yield from _stale(record, newest.get(record.subject, {ABSENT}))
            case Race():
                yield from _undecided(record)
                if record.winners:
                    newest[record.subject] = {winner.value for winner in record.winners}
            case Surprise():
                yield f"wrong answer: node {record.node} gave {record.request} {record.answer}"


def _stale(sight: Sight, allowed: set[str]) -> Iterator[str]:
    if sight.value not in allowed:
        wanted = " or ".join(sorted(value or "nothing" for value in allowed))
        yield (
            f"stale {sight.request}: node {sight.node} showed {sight.value or 'nothing'} "
            f"for {sight.subject}, not {wanted}"
        )


def _undecided(race: Race) -> Iterator[str]:
    statuses = ", ".join(f"{one.status} at node {one.node}" for one in race.attempts)
    told = f"{race.condition} on {race.subject} got {statuses}"
    if len(race.winners) != 1:
        yield f"{len(race.winners)} winners: {told}"
    elif sum(one.status in LOSING_STATUSES for one in race.attempts) != len(race.attempts) - 1:
        yield f"wrong answer: {told}"
