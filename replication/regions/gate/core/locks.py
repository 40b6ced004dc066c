"""Decides which changes of a lock another region may make.

No region weakens a compliance retention. Any other lock that was set here can be weakened only
here. So that another region cannot first extend such a lock and then end it as its own, the
extension is marked with the region that keeps the lock.
"""

from collections.abc import Mapping
from typing import Any

from rs3gw.storage.core.attribute_merging import COMPLIANCE, LEGAL_HOLD, RETENTION

KEPT_BY = "kept_by"
Lock = Mapping[str, Any]


def is_retained(lock: Lock, now: str) -> bool:
    """Return whether a retention is in force; dates are texts that sort by time."""
    return bool(lock.get("mode")) and str(lock.get("until", "")) > now


def has_legal_hold(lock: Lock) -> bool:
    return lock.get("hold") == "ON"


def is_compliance_locked(lock: Lock, now: str) -> bool:
    """Return whether a compliance retention is in force, which cannot be ended early."""
    return is_retained(lock, now) and lock["mode"] == COMPLIANCE


def describe_lock(lock: Lock, now: str) -> str:
    """Describe the lock on a version; "" if there is none."""
    if is_retained(lock, now):
        return f"a {str(lock['mode']).lower()} retention until {str(lock['until'])[:10]}"
    return "a legal hold" if has_legal_hold(lock) else ""


def is_in_force(name: str, lock: Lock, now: str) -> bool:
    """Return whether the legal hold, or else the retention, protects a version now."""
    return has_legal_hold(lock) if name == LEGAL_HOLD else is_retained(lock, now)


def weakens_lock(name: str, lock: Lock, value: Lock) -> bool:
    """Return whether a new legal hold or retention protects less than the one in force."""
    if name == LEGAL_HOLD:
        return not has_legal_hold(value)
    is_as_strict = value.get("mode") in (COMPLIANCE, lock["mode"])
    return not is_as_strict or str(value.get("until", "")) < str(lock["until"])


def is_extended_by(lock: Lock, retention: Lock) -> bool:
    """Return whether a retention protects a version more than its own, and in no respect less."""
    if not lock.get("mode") or not retention:
        return False
    return weakens_lock(RETENTION, retention, lock) and not weakens_lock(RETENTION, lock, retention)


def strictest_lock(stored: Lock, arriving: Lock, now: str) -> dict[str, Any]:
    """Return the lock of a version that arrives again: it protects no less than the stored one."""
    is_weaker = is_retained(stored, now) and weakens_lock(RETENTION, stored, arriving)
    lock = dict(stored if is_weaker else arriving)
    return lock | ({"hold": "ON"} if has_legal_hold(stored) or has_legal_hold(arriving) else {})
