"""Erases this region's secrets of the keys whose wait has ended, unless anything objects."""

import math

from django.db import transaction

from replication.clocks import clock_readings
from replication.regions.expiry.unseen_changes import ArrivalCheck
from replication.regions.failover import key_checks
from replication.regions.standby.held_changes import APPROVED, WAITING
from rs3gw.audit import services as audit
from rs3gw.common import clock, process_state
from rs3gw.kms import (
    deletion_authors,
    deletion_orders,
    erasure_attempts,
    key_deletion,
    key_usage,
    secret_repair,
    services,
    stored_keys,
    version_checks,
)
from rs3gw.kms.deletion_orders import Order
from rs3gw.kms.erasure_attempts import Attempt
from rs3gw.storage import selectors, usage

JUMP_SECONDS_MAX = 3600
VERSIONS_PER_HOUR = 100_000
_HOUR_MS = 3_600_000
_CHANGED = "The order has changed meanwhile."
# For each order, the wall clock less the monotonic one when this process first saw it.
_clock_offsets: dict[str, float] = process_state.resettable({})


def erase_due_keys() -> None:
    key_deletion.cancel_ended_orders()
    attempts = {}
    for order in deletion_orders.all_orders():
        if order.state != APPROVED:
            # A time that is in doubt must not count as checked.
            attempts[order.id] = Attempt(order.last_attempt.at_ms)
            continue
        attempts[order.id] = _attempt(order)
    erasure_attempts.save(attempts)
    secret_repair.fetch_erased_secrets()


def _attempt(order: Order) -> Attempt:
    now_ms, last = clock.to_ms(clock.utcnow()), order.last_attempt
    if (jump := _clock_jump(order)) or not order.is_due:
        return Attempt(now_ms, jump)
    if last.found_ms <= now_ms < last.found_ms + _pause_hours() * _HOUR_MS:
        return last._replace(at_ms=now_ms)
    obstacle = _try_to_erase(order)
    if obstacle and (hours := _pause_hours()) > 1:
        obstacle += f" This is checked every {hours:,} hours."
    return Attempt(now_ms, obstacle, found_ms=now_ms)


def _pause_hours() -> int:
    """An attempt may read the whole index, and a lock may refuse it for years."""
    versions, _ = usage.versions_and_bytes(bucket.pk for bucket in selectors.list_buckets())
    return versions // VERSIONS_PER_HOUR


def pending_deletions() -> list[tuple[str, str]]:
    """Return the label of each key that is pending deletion, and what its erasure waits for."""
    return [(order.key.label, _describe_wait(order)) for order in deletion_orders.all_orders()]


def waits_for(key: stored_keys.Key) -> str:
    """Return "" unless a key is pending deletion. Members do not learn of others' buckets."""
    order = deletion_orders.find(key.id) if key.value.deletion else None
    if order is None:
        return ""
    if order.state == APPROVED and order.is_due and services.owned_accounts() is not None:
        return "Its wait has ended. It is erased once nothing objects; an admin sees what does."
    return _describe_wait(order)


def objection(key_id: str, asked_ms: int) -> str:
    """Tell another node or region why it must not erase a key; "" if this node agrees."""
    key = stored_keys.by_id(key_id)
    if key is None:
        return ""
    if not key.value.deletion or key.value.deletion["asked_ms"] != asked_ms:
        return "The order was cancelled there, or has not arrived."
    order = deletion_orders.find(key_id)
    return _own_objection(order, version_checks.QUICK_SECONDS) if order else ""


def _describe_wait(order: Order) -> str:
    return (
        _clock_jump(order)
        or _why_not_due(order)
        or order.last_attempt.obstacle
        or "Its wait has ended. The next hourly check erases it, unless anything objects."
    )


def _why_not_due(order: Order) -> str:
    if order.state == WAITING:
        return f"{order.reason} It waits for an admin's approval under Held changes.".strip()
    if order.state != APPROVED:
        return f"{order.reason} The key is not erased."
    return "" if order.is_due else f"It waits until {order.due_at:%Y-%m-%d %H:%M} UTC."


def _clock_jump(order: Order) -> str:
    offset = clock.now() - clock.monotonic()
    if offset - _clock_offsets.setdefault(order.id, offset) <= JUMP_SECONDS_MAX:
        return ""
    return "The clock has jumped ahead during the wait. Set it right, or restart the node if it is."


def _own_objection(order: Order, seconds_max: float) -> str:
    if reason := _clock_jump(order) or _why_not_due(order):
        return reason
    if clock_readings.ahead_ms():
        return "The clock is behind the stored times. See `rs3gw clock`."
    assert order.author is not None
    actor = deletion_authors.as_actor(order.author)
    return version_checks.first_refusal(order.key, actor, seconds_max)


def _try_to_erase(order: Order) -> str:
    """Return what prevents it. The others are asked again after the long checks."""
    question = key_checks.Erasure(key_id=order.key.id, asked_ms=order.asked["asked_ms"])
    return (
        _own_objection(order, version_checks.QUICK_SECONDS)
        or key_checks.first_objection(question)
        or _unforeseen_losses(order)
        or _own_objection(order, math.inf)
        or key_checks.first_objection(question)
        or _erase(order)
    )


def _unforeseen_losses(order: Order) -> str:
    """Wait for objects and locks that are on their way, as lifecycle rules do."""
    arrivals = ArrivalCheck()
    missing = set(arrivals.missing_members())
    found = key_usage.protected_by(order.key, math.inf)
    for bucket in filter(None, (selectors.find_bucket(one.bucket) for one in found.buckets)):
        missing.update(arrivals.missing_regions(bucket))
    if missing:
        return f"It waits for changes of {', '.join(sorted(missing))} that have not arrived."
    is_needed = found.objects or any(one.is_certain for one in found.backups)
    if is_needed and not order.consent.get("loses_objects", True):
        return (
            f"It protected nothing when it was deleted, but now {found.losses}. Cancel the "
            "deletion, and order it again if those may be lost."
        )
    return ""


def _erase(order: Order) -> str:
    author = order.consent["decided_by"]
    with transaction.atomic():
        current = deletion_orders.find(order.key.id)
        if current is None or (current.state, current.consent) != (APPROVED, order.consent):
            return _CHANGED
        names = [name for wrappings in current.key.versions.values() for name in wrappings]
        services.store_secrets({name: {} for name in names}, author)
    action = f"erase the encryption key {order.key.label}"
    audit.record(audit.Action(who=author, via="command", action=action))
    return ""
