"""Decides which backups have expired, whatever their format. Times are Unix seconds."""

import hashlib
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import compress, pairwise
from operator import gt

PROMISES_MAX = 16
LOST_NAMES_MAX = 100
LOST_NAME_CHARS = 16
# After a longer pause between two backups, the clock may be wrong. A person has a month to notice.
PAUSE_SECONDS_MAX, DOUBT_SECONDS = 33 * 86_400, 30 * 86_400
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
class Rule:
    """Keeps the newest backups, and the first of so many days, weeks and months that have one."""

    keep: int
    periods: tuple[int, ...] = (0, 0, 0)
    interval_seconds: int = 86_400
    promises: tuple[Promise, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Losses:
    """What the newest backup lacks.

    Attributes:
        bodies: The beginnings of their names; of very many, one hash.
        spared: The last backup before each loss.
    """

    bodies: list[str] = field(default_factory=list)
    spared: list[str] = field(default_factory=list)


def with_promise(promises: Iterable[Promise], new: Promise, now: float) -> list[Promise]:
    """Return a short list that covers all that these promises and the new one cover."""
    kept = [
        one
        for one in promises
        if now - one.at < max(one.ages)
        and (any(map(gt, one.ages, new.ages, strict=False)) or one.at > new.at)
    ]
    if len(kept) >= PROMISES_MAX:
        last = kept.pop()
        new = Promise(
            at=max(last.at, new.at),
            age_seconds=max(last.age_seconds, new.age_seconds),
            periods=tuple(map(max, last.periods, new.periods, strict=False)),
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
    rule: Rule,
    *,
    newest: str,
    now: float,
    spared: Collection[str] = (),
) -> list[str]:
    """Return the backups to delete. `newest` stays, and so does each one with a later date.

    Backups are counted, so only promises depend on `now`.
    """
    earlier = (name for name in made_at.keys() - {newest} if made_at[name] <= made_at[newest])
    names = [newest, *sorted(earlier, key=lambda name: (made_at[name], name), reverse=True)]
    kept = {*spared, *_kept(names, made_at, rule, now)}
    for place, (after, before) in enumerate(pairwise(names), 1):
        pause_seconds = made_at[after] - made_at[before] - rule.interval_seconds
        if pause_seconds > PAUSE_SECONDS_MAX and made_at[newest] - made_at[after] < DOUBT_SECONDS:
            # The backup after the pause says for how long this has lasted.
            kept |= {after, *_kept(names[place:], made_at, rule, now)}
    return [name for name in names if name not in kept]


def _kept(names: list[str], made_at: Mapping[str, float], rule: Rule, now: float) -> set[str]:
    """`names` has the newest first."""
    kept, firsts = set(names[: rule.keep]), []
    for count, (period, _) in zip(rule.periods, _PERIODS, strict=True):
        first = {format(datetime.fromtimestamp(made_at[n], UTC), period): n for n in names[1:]}
        kept.update(list(first.values())[:count])
        firsts.append(set(first.values()))
    for name in names:
        is_first = [name in some for some in firsts]
        if any(one.covers(made_at[name], now, is_first) for one in rule.promises):
            kept.add(name)
    return kept
