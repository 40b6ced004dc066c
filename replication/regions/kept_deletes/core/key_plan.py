"""Decides which writes bring the deleted versions of a key back.

The latest write of a key is its current version. So after an older version has returned, the newer
ones are written again, unchanged.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from rs3gw.storage.core.objects import NULL_VERSION, Entry

# In `headers.imported` of a version that was written again: its ID, and its first time.
FIRST_WRITE = "first_write"
REWRITES_MAX = 100


@dataclass(frozen=True, slots=True)
class KeyPlan:
    """The markers to delete, the versions to write in order, and one to copy as a new version."""

    remove: Sequence[Entry]
    write: Sequence[Entry]
    copy: Entry | None = None


def first_hlc(entry: Entry) -> int:
    """Return when a version was first written."""
    version_id, _, text = str(entry.headers.imported.get(FIRST_WRITE, "")).rpartition(":")
    is_valid = version_id == entry.version_id and text.isdecimal() and len(text) < 20
    return min(int(text), entry.hlc) if is_valid else entry.hlc


def plan_key(
    present: Sequence[Entry],
    deleted: Sequence[Entry],
    markers: Sequence[Entry],
    *,
    has_history: bool,
) -> KeyPlan:
    """Return how to bring back the `deleted` versions, and what the `markers` have hidden."""
    unwanted = {(one.version_id, first_hlc(one)) for one in markers}
    remove = [
        one
        for one in present
        if one.is_delete_marker and (one.version_id, first_hlc(one)) in unwanted
    ]
    oldest_first = sorted(present, key=lambda one: (one.is_latest, one.hlc))
    staying = {one.version_id: one for one in oldest_first if one not in remove}
    returning = {
        one.version_id: one
        for one in sorted(deleted, key=first_hlc)
        if _may_replace(one, staying.get(one.version_id), has_history=has_history)
    }
    if not returning and not remove:
        return KeyPlan((), ())
    newest_hlc = max(map(first_hlc, staying.values()), default=0)
    wanted = sorted(
        (staying | returning).values(),
        key=lambda one: (newest_hlc if one.is_latest else first_hlc(one), one.is_latest),
    )
    back = [one for one in wanted if one.version_id in returning]
    newer = wanted[wanted.index(back[0]) :] if back else []
    rewritten = [one for one in newer if one.version_id not in returning]
    is_locked = any(one.headers.lock for one in rewritten)
    if not has_history and not is_locked and len(rewritten) <= REWRITES_MAX:
        return KeyPlan(remove, newer)
    # Protected versions are not touched. A copy of the right one becomes the current version.
    is_right = not wanted or (back[-1] is wanted[-1] if back else wanted[-1].is_latest)
    return KeyPlan(() if has_history else remove, back, None if is_right else wanted[-1])


def _may_replace(deleted: Entry, present: Entry | None, *, has_history: bool) -> bool:
    """Only an older object that has itself been brought back gives way, if nothing protects it."""
    if present is None:
        return True
    if has_history or present.headers.lock or present.version_id != NULL_VERSION:
        return False
    return first_hlc(present) < min(present.hlc, first_hlc(deleted))
