"""Decides which backups have expired, whatever their format. Times are Unix seconds."""

import hashlib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import compress
from operator import gt

PROMISES_MAX = 16
LOST_NAMES_MAX = 100
LOST_NAME_CHARS = 16
# Days, weeks and months: what names one in UTC, and its seconds.
_PERIODS = (("%F", 86_400), ("%G-%V", 7 * 86_400), ("%Y-%m", 31 * 86_400))


@dataclass(frozen=True, slots=True, kw_only=True)
class Promise:
    """The backups that existed `at` one moment stay until each is `age_seconds` old.

    Attributes:
        periods: For how many days, weeks and months the first backup of each stays. The first,
            because no later backup can take its place.
    """

    at: float
    age_seconds: int
    periods: tuple[int, ...] = (0, 0, 0)

    @property
    def ages(self) -> tuple[int, ...]:
        """In seconds: of every backup, and of the first of a day, of a week and of a month."""
        pairs = zip(self.periods, _PERIODS, strict=True)
        return self.age_seconds, *(count * seconds for count, (_, seconds) in pairs)

    def covers(self, made_at: float, now: float, is_first: Iterable[bool] = ()) -> bool:
        return now - max(compress(self.ages, (True, *is_first))) < made_at <= self.at


@dataclass(frozen=True, slots=True, kw_only=True)
class Losses:
    """What the newest backup lacks.

    Attributes:
        bodies: The beginnings of their names; of very many, one hash.
        spared: The last backup before each loss.
    """

    bodies: list[str] = field(default_factory=list)
    spared: list[str] = field(default_factory=list)


def with_promise(promises: Iterable[Promise], new: Promise) -> list[Promise]:
    """Return a short list that covers all that these promises and the new one cover."""
    kept = [
        one
        for one in promises
        if new.at - one.at < max(one.ages) and (any(map(gt, one.ages, new.ages)) or one.at > new.at)
    ]
    if len(kept) >= PROMISES_MAX:
        last = kept.pop()
        new = Promise(
            at=max(last.at, new.at),
            age_seconds=max(last.age_seconds, new.age_seconds),
            periods=tuple(map(max, last.periods, new.periods)),
        )
    return [*kept, new]


def losses_after(before: Losses, lacking: Collection[str], *, previous: str) -> Losses:
    """Return the losses once a backup that lacks these bodies has followed `previous`."""
    if not lacking:
        return Losses()
    bodies = sorted({name[:LOST_NAME_CHARS] for name in lacking})
    if len(bodies) > LOST_NAMES_MAX:
        bodies = [hashlib.sha256("".join(bodies).encode()).hexdigest()]
    is_new = not set(bodies) <= set(before.bodies)
    added = [previous] if is_new and previous else []
    return Losses(bodies=bodies, spared=[*before.spared, *added])


def expired(
    made_at: Mapping[str, float],
    *,
    newest: str,
    keep: int,
    now: float,
    promises: Collection[Promise] = (),
    spared: Collection[str] = (),
) -> list[str]:
    """Return the backups to delete. `newest` stays whatever the clock said when it was made."""
    others = sorted(made_at.keys() - {newest}, key=made_at.__getitem__, reverse=True)
    firsts = [
        {*{format(datetime.fromtimestamp(made_at[n], UTC), period): n for n in others}.values()}
        for period, _ in _PERIODS
    ]

    def is_promised(name: str) -> bool:
        is_first = [name in names for names in firsts]
        return any(one.covers(made_at[name], now, is_first) for one in promises)

    return [name for name in others[keep - 1 :] if name not in spared and not is_promised(name)]
