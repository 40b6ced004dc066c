"""Why a value was written, where that matters when it meets a change that it had not seen.

The cause is a text in the value's headers, and "" for most writes.
"""

from collections.abc import Iterable
from datetime import datetime

from rs3gw.storage.core.attribute_merging import Attribute, last_tag_change_hlc
from rs3gw.storage.core.objects import Entry

# Its client was told that no other write came first.
CONDITION = "condition"
# A lifecycle rule or a bucket's history deleted it.
EXPIRY = "expiry"
# An undo of deletes has removed or rewritten this delete marker.
UNDO = "undo"
# It brings back an object whose successor has lost its bytes.
RETURN = "return"


def expiry_by_tags(changes: Iterable[Attribute]) -> str:
    """Return the cause of an expiry that depends on tags, with the time of those that it saw."""
    return f"{EXPIRY}:{last_tag_change_hlc(changes)}"


def return_over(lost: Entry) -> str:
    """Return the cause of a write that brings back the predecessor of a lost one."""
    return f"{RETURN}:{lost.actor}.{lost.seq}"


def is_expiry(entry: Entry) -> bool:
    return entry.is_delete() and entry.headers.cause.startswith(EXPIRY)


def has_rival_conditions(concurrent: Iterable[Entry]) -> bool:
    """Return whether several clients were each told that their write was the only one."""
    return sum(entry.headers.cause == CONDITION for entry in concurrent) > 1


def has_missed_change(expiry: Entry, version: Entry, changes: Iterable[Attribute]) -> bool:
    """Return whether a version has a lock or tags that might have prevented its expiry.

    Args:
        changes: The attributes that were set after the version was written.
    """
    if expiry.version_id == version.version_id and _is_locked(version, expiry.last_modified):
        return True
    seen_hlc = expiry.headers.cause.partition(":")[2]
    has_lost_tags = not expiry.headers.tags.items() <= version.headers.tags.items()
    return has_lost_tags and seen_hlc.isdecimal() and last_tag_change_hlc(changes) > int(seen_hlc)


def _is_locked(version: Entry, at: datetime) -> bool:
    lock = version.headers.lock
    # The dates of locks are texts that sort by time.
    return lock.get("hold") == "ON" or lock.get("until", "") > at.isoformat()
