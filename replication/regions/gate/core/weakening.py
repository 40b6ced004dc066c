"""Decides whether a change of a setting protects a bucket less, and describes that change.

Each function takes the value in effect and the new one, and returns "" unless the new one is weaker
in some respect.
"""

from typing import NamedTuple

from replication.regions.delete_guard.core import GuardLimits
from rs3gw.storage.core.attribute_merging import COMPLIANCE
from rs3gw.storage.core.version_at_time import History


class DefaultLock(NamedTuple):
    """A bucket's Object Lock; without a default retention, `mode` is ""."""

    mode: str = ""
    days: int = 0


def describe_weaker_history(current: History, new: History) -> str:
    if current.days and not new.days:
        return f"Turn off history, which is kept for {_format_days(current.days)}."
    if new.days < current.days:
        return f"Shorten history from {_format_days(current.days)} to {_format_days(new.days)}."
    if current.days and new.delete_older and not current.delete_older:
        period = _format_days(new.days)
        return f"Permanently delete versions that history no longer needs after {period}."
    return ""


def describe_weaker_versioning(current: str, new: str) -> str:
    return "Suspend versioning." if current == "Enabled" != new else ""


def describe_weaker_lock(current: DefaultLock | None, new: DefaultLock | None) -> str:
    """Compare two Object Lock configurations; None if Object Lock is off."""
    if current is None:
        return ""
    if new is None:
        return "Turn off Object Lock."
    if current.mode and not new.mode:
        return f"Remove the default retention of {_retention(current)}."
    if new.days < current.days or (current.mode == COMPLIANCE != new.mode):
        return f"Change the default retention from {_retention(current)} to {_retention(new)}."
    return ""


def describe_weaker_guard(current: GuardLimits, new: GuardLimits) -> str:
    if not current.count:
        return ""
    if not new.count:
        return "Turn off the safety limit for deletes."
    # A longer window is weaker too: deletes of objects that were written in it are not counted.
    is_same_window = new.window_seconds == current.window_seconds
    if new.count <= current.count and new.percent <= current.percent and is_same_window:
        return ""
    before, after = _format_limits(current), _format_limits(new)
    return f"Change the safety limit for deletes from {before} to {after}."


def _format_days(days: int) -> str:
    return f"{days:,} {'day' if days == 1 else 'days'}"


def _retention(lock: DefaultLock) -> str:
    return f"{_format_days(lock.days)} ({lock.mode.lower()})"


def _format_limits(limits: GuardLimits) -> str:
    return f"{limits.count:,} or {limits.percent:g} % in {limits.window_seconds:,.0f} s"
