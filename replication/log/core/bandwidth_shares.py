"""Shares a bandwidth limit among classes of traffic by their weights, without ever exceeding it.

Classes may take more than there is and owe it. What the limit grants first pays those debts, by
weight; the rest is saved up to a burst. So no bandwidth is wasted, no class starves, and a sender
that waits until its debt is paid stays within the limit. If several limits apply, it must be paid
at each of them.
"""

import zlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from rs3gw.bodies.core.transfer_window import MEDIUM_BYTES_MAX

BURST_SECONDS = 0.25
STEP_SECONDS = 5.0
# Fractions add up to rounding errors, so half a byte counts as nothing.
EPSILON_BYTES = 0.5
# For each limit, how much its class must have paid before the taken bytes may be sent.
Tickets = Mapping[str, float]
SMALL = "small/"
MEDIUM = "medium/"
# Each rule sends three large bodies at once, so the link is busy while one waits for a disk.
LARGE = ("large/", "large1/", "large2/")


class Traffic(StrEnum):
    """Classes of traffic: small changes and deletes first, then bodies by their rule's priority."""

    CHANGES = "changes"
    REALTIME = "realtime"
    NORMAL = "normal"
    BULK = "bulk"


WEIGHTS = {Traffic.CHANGES: 16, Traffic.REALTIME: 8, Traffic.NORMAL: 4, Traffic.BULK: 1}


@dataclass(frozen=True, slots=True)
class TrafficAccount:
    """What a class has paid of a limit so far, and what it still owes, in bytes."""

    paid: float = 0.0
    owed: float = 0.0


@dataclass(frozen=True, slots=True, kw_only=True)
class LimitState:
    """The state of a limit at a moment.

    Attributes:
        saved_bytes: What may be sent at once; 0 while a class owes something.
        updated_at: Seconds of a clock that all users of the limit share.
    """

    saved_bytes: float = 0.0
    accounts: Mapping[Traffic, TrafficAccount] = field(default_factory=dict)
    updated_at: float = 0.0

    def account(self, traffic: Traffic) -> TrafficAccount:
        return self.accounts.get(traffic, TrafficAccount())


@dataclass(frozen=True, slots=True)
class ActiveLimit:
    """A bandwidth limit that is in effect now, as it applies to this node.

    Attributes:
        bytes_per_second: The rate at which this node may send; always above 0.
        share: The fraction of the whole limit that this node has; the other nodes have the rest.
    """

    name: str
    bytes_per_second: float
    share: float = 1.0


LimitStates = Mapping[str, LimitState]


def refill(level: LimitState, bytes_per_second: float, now: float) -> LimitState:
    """Return the state after the bytes granted since its last change have paid off debts.

    If the clock went back a little, no time has passed; after a large jump, its time is taken over.
    """
    if now < level.updated_at:
        has_jumped = now < level.updated_at - STEP_SECONDS
        return replace(level, updated_at=now) if has_jumped else level
    granted = (now - level.updated_at) * bytes_per_second
    accounts, left = _distribute_refill(level.accounts, granted)
    saved = min(level.saved_bytes + left, bytes_per_second * BURST_SECONDS)
    return LimitState(saved_bytes=saved, accounts=accounts, updated_at=now)


def _distribute_refill(
    accounts: Mapping[Traffic, TrafficAccount], granted: float
) -> tuple[Mapping[Traffic, TrafficAccount], float]:
    """Divide bytes among the classes in debt by weight; a surplus goes to the others."""
    paid = dict(accounts)
    owing = [traffic for traffic, account in accounts.items() if account.owed > 0]
    while owing and granted > 0:
        share = granted / sum(WEIGHTS[traffic] for traffic in owing)
        done = [t for t in owing if paid[t].owed <= share * WEIGHTS[t]]
        for traffic in done or owing:
            account = paid[traffic]
            part = account.owed if done else share * WEIGHTS[traffic]
            paid[traffic] = TrafficAccount(account.paid + part, account.owed - part)
            granted -= part
        if not done:
            return paid, 0.0
        owing = [traffic for traffic in owing if traffic not in done]
    return paid, max(0.0, granted)


def reserve_bytes(
    levels: LimitStates,
    bounds: Iterable[ActiveLimit],
    traffic: Traffic,
    size_bytes: float,
    *,
    now: float,
) -> tuple[LimitStates, Tickets]:
    """Take bytes at every limit, whether they are available or not.

    Args:
        levels: The known states of limits; a missing one begins empty.
        size_bytes: >= 0. Any size is allowed; more bytes take longer to pay.

    Returns:
        The new states, and the tickets: the bytes may be sent once `wait_seconds` of them is 0.
    """
    after, tickets = dict(levels), {}
    for bound in bounds:
        known = levels.get(bound.name, LimitState(updated_at=now))
        level = refill(known, bound.bytes_per_second, now)
        at_once = min(level.saved_bytes, size_bytes)
        account = level.account(traffic)
        account = TrafficAccount(account.paid + at_once, account.owed + size_bytes - at_once)
        after[bound.name] = replace(
            level,
            saved_bytes=level.saved_bytes - at_once,
            accounts={**level.accounts, traffic: account},
        )
        tickets[bound.name] = account.paid + account.owed
    return after, tickets


def return_bytes(
    levels: LimitStates, names: Iterable[str], traffic: Traffic, size_bytes: float
) -> LimitStates:
    """Return the states after bytes that were taken, and will not be sent, are no longer owed."""
    after = dict(levels)
    for name in levels.keys() & set(names):
        account = levels[name].account(traffic)
        account = replace(account, owed=max(0.0, account.owed - size_bytes))
        after[name] = replace(levels[name], accounts={**levels[name].accounts, traffic: account})
    return after


def wait_seconds(
    levels: LimitStates,
    bounds: Iterable[ActiveLimit],
    traffic: Traffic,
    tickets: Tickets,
    *,
    now: float,
) -> float:
    """Return the delay before rechecking whether taken bytes are paid; 0.0 if they are.

    The wait is right if nobody takes more meanwhile. A limit that is new since the take does not
    count.
    """
    longest = 0.0
    for bound in bounds:
        if bound.name in tickets and bound.name in levels:
            level = refill(levels[bound.name], bound.bytes_per_second, now)
            account = level.account(traffic)
            missing = min(tickets[bound.name] - account.paid, account.owed)
            if missing > EPSILON_BYTES:
                grants = _refill_bytes_needed(level, traffic, missing)
                longest = max(longest, grants / bound.bytes_per_second)
    return longest


def paid_bytes(levels: LimitStates, bound: ActiveLimit, *, now: float) -> float:
    """Return how many bytes a limit has let pass so far, summed over all classes of traffic."""
    level = refill(levels.get(bound.name, LimitState()), bound.bytes_per_second, now)
    return sum(account.paid for account in level.accounts.values())


def _refill_bytes_needed(level: LimitState, traffic: Traffic, missing: float) -> float:
    """Return how many bytes a limit has to grant until a class has paid what is missing."""
    needed = missing / WEIGHTS[traffic]
    # Other classes get at most as many bytes per unit of weight, and never more than they owe.
    return sum(
        min(account.owed, needed * WEIGHTS[other]) if other != traffic else missing
        for other, account in level.accounts.items()
    )


def choose_stream(
    sizes_bytes: Iterable[int], rule_name: str, key: str, *, inline_max_bytes: int
) -> str:
    """Return the stream in which a change is sent, "" for the lane itself.

    Each rule has its own streams, so small changes never wait for large bodies or for another rule.

    Args:
        sizes_bytes: Sizes of the bodies that the destination gets.
        rule_name: The rule that sends it; "" on the way to a member.
        key: Key of the object; its large bodies always use the same stream.
        inline_max_bytes: Size of the largest body that is sent with the lane.
    """
    sizes = list(sizes_bytes)
    if all(size <= inline_max_bytes for size in sizes):
        return ""
    if sum(sizes) <= MEDIUM_BYTES_MAX:
        return MEDIUM + rule_name
    return LARGE[zlib.crc32(key.encode()) % len(LARGE)] + rule_name


def small_change_stream(rule_name: str) -> str:
    """Return the stream for small changes that wait for their rule's limits."""
    return SMALL + rule_name


def rule_name_of_stream(stream: str) -> str:
    """Return the name of a stream's rule, "" for none."""
    return stream.partition("/")[2]
