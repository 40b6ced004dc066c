"""The texts of refusals, their register slots, and the backoff for resending changes.

A paired region can name any number of buckets, and a register is never removed. So each region
has `SLOTS` registers, which its refusals reuse.
"""

import zlib
from collections.abc import Mapping
from datetime import datetime, timedelta
from enum import StrEnum

from replication.core import failure_causes
from replication.core.failure_causes import Cause

SLOTS = 100
# This is no failure: the sender's setting has no effect here, and no action is needed.
SETTINGS_STAY = "settings_stay"
# The gate's message for `Detail.KEPT_BY_HISTORY`.
KEPT_BY_HISTORY = "the bucket's history protects it"
# The end of the reason of a copy job that catches up after a refusal.
NO_LONGER_REFUSED = "no longer refuses the bucket"
# A refusal that has not happened again for this long is not shown.
LIFETIME = timedelta(days=7)
REWRITE_AFTER = timedelta(minutes=15)
# With all slots in use, a refusal keeps its slot at least this long.
REPLACE_AFTER = timedelta(hours=1)
RESEND_SECONDS_MIN = 15.0
RESEND_SECONDS_MAX = 600.0
CLEARINGS_MAX = 3
TEXT_CHARS_MAX = 1024


class Detail(StrEnum):
    """What a refusal's cause does not tell."""

    NONE = ""
    # An unrelated bucket has the name of a mirror's bucket.
    NAME_TAKEN = "name_taken"
    # The sender need not repeat this delete: history is there to outlast it.
    KEPT_BY_HISTORY = "kept_by_history"


def detail_by_message(message: str, bucket: str) -> Detail:
    """Stored up to 807d75d1: a refusal without its detail, which only its message tells."""
    known = {name_taken_message(bucket): Detail.NAME_TAKEN, KEPT_BY_HISTORY: Detail.KEPT_BY_HISTORY}
    return known.get(message, Detail.NONE)


def sanitize_text(text: str, chars_max: int = TEXT_CHARS_MAX) -> str:
    """Sanitise a text from another region so that every database can store it."""
    return text[:chars_max].replace("\x00", "?").encode(errors="replace").decode()


def needs_operator(cause: str, detail: str) -> bool:
    """Return whether a refusal leaves changes parked at the sender, so that somebody must act."""
    return cause != SETTINGS_STAY and detail != Detail.KEPT_BY_HISTORY


def name_taken_message(bucket: str) -> str:
    """Return the gate's message for `Detail.NAME_TAKEN`."""
    return f"the name {bucket} is taken by another bucket"


def name_taken_texts(*, region: str, bucket: str) -> tuple[str, str]:
    """Return the headline and the advice for the region that has the unrelated bucket."""
    return (
        f"The bucket {bucket} of {region} has no copy here: its name is taken",
        f"This region has another bucket named {bucket}, which stays as it is. Delete it to "
        "receive the copy, or leave the name out of the mirror.",
    )


def refusal_title(cause: str, *, region: str, bucket: str, account: str) -> str:
    """Return the headline of a refusal in the receiving region."""
    sender = f"{account} in {region}" if account else region
    if cause == Cause.NOT_ALLOWED:
        return f"Changes from {sender} to the bucket {bucket} are refused"
    if cause == Cause.LOCKED:
        return f"Changes from {sender} to protected versions in {bucket} were refused"
    if cause == SETTINGS_STAY:
        return f"Access settings from {sender} were not applied to {bucket}"
    return f"Changes from {sender} to the bucket {bucket} were refused"


def refusal_advice(cause: str, *, region: str, owner: str | None, may_write: bool) -> str:
    """Return advice for operators in the receiving region.

    Args:
        owner: The owner of the bucket here; None if there is no such bucket.
        may_write: Whether the bucket is the sending account's own, or opened to it.
    """
    if cause == Cause.LOCKED:
        return (
            "A lock or the bucket's history protects these versions, so they stay as they are. If "
            f"nobody meant to remove them, find out who tried to in {region}."
        )
    if cause == SETTINGS_STAY:
        return (
            "The objects arrive. The bucket's policy, access lists and public access block are set "
            "only in this region; change them here if they should be the same."
        )
    if owner is None:
        return (
            "No bucket has this name here, and none was created. If the copy is wanted, create a "
            f"bucket and open it to that team. Otherwise have the rule changed in {region}."
        )
    if may_write:
        return (
            "The team may write to this bucket, but these changes were not allowed. Check the "
            f"bucket's policy, or have the rule changed in {region}."
        )
    return (
        f"The bucket belongs to {owner} of this region. If the copy is wanted, open the bucket to "
        f"the sending team. Otherwise have the rule changed in {region}."
    )


def describe_refusal(cause: str, message: str, *, region: str) -> str:
    """Describe for the sending region why `region` refuses changes, with advice."""
    advice = failure_causes.advice_for(cause)
    said = f": {message.rstrip('.')}" if message else ""
    return f"{advice.title(region)}{said}. {advice.fix}"


def choose_slot(identity: str, used: Mapping[int, datetime], now: datetime) -> int | None:
    """Return the slot for a new refusal; None if all have recent ones.

    The search starts from the identity, so nodes that record the same refusal at once choose the
    same slot, and different refusals rarely meet.

    Args:
        used: The slots in use, each with the last time of its refusal.
    """
    start = zlib.crc32(identity.encode())
    for step in range(SLOTS):
        slot = (start + step) % SLOTS
        if slot not in used or now - used[slot] > LIFETIME:
            return slot
    oldest = min(used, key=used.__getitem__)
    return oldest if now - used[oldest] > REPLACE_AFTER else None


def is_rewrite_due(*, stored_count: int, new_count: int, stored_age: timedelta) -> bool:
    """Return whether to store a refusal again: after some time, or at ten times its count."""
    return stored_age >= REWRITE_AFTER or new_count >= 9 * stored_count


class ClearRateLimiter:
    """Limits how often accepted changes clear a refusal.

    A policy may allow some changes of an account and refuse others. The refusal must then stay, or
    each batch would write a register.
    """

    def __init__(self) -> None:
        self._recent: list[tuple[datetime, object]] = []

    def take(self, key: object, now: datetime) -> bool:
        """Return whether a refusal may be cleared now, and count that."""
        recent = [(at, one) for at, one in self._recent if now - at < REWRITE_AFTER]
        is_allowed = sum(one == key for _, one in recent) < CLEARINGS_MAX
        self._recent = [*recent, (now, key)] if is_allowed else recent
        return is_allowed

    def clear(self) -> None:
        self._recent = []


class ResendBackoff:
    """Exponential backoff for resending refused changes: each wait is twice the one before."""

    def __init__(self) -> None:
        # When each bucket may be sent again, and how often it was.
        self._next: dict[object, tuple[float, int]] = {}

    def take(self, key: object, now: float) -> int:
        """Count a resend and return its number, from 1 on; return 0 if it is too early for one."""
        self._next = {k: one for k, one in self._next.items() if now < one[0] + RESEND_SECONDS_MAX}
        due_at, count = self._next.get(key, (now, 0))
        if now < due_at:
            return 0
        wait_seconds = min(RESEND_SECONDS_MAX, RESEND_SECONDS_MIN * 2 ** min(count, 16))
        self._next[key] = (now + wait_seconds, count + 1)
        return count + 1

    def forget(self, key: object) -> None:
        self._next.pop(key, None)

    def clear(self) -> None:
        self._next.clear()
