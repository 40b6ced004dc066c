"""Builds the notice that a backup lacks objects because an import had not copied them yet.

An import copies a bucket from another S3 store or from MinIO's drives. Commands, the admin and the
REST API show this notice for a backup that began during an import.
"""

from collections.abc import Sequence

# The most buckets that the notice names. The rest are counted.
NAMES_SHOWN = 5
BACK_UP_AGAIN = "Keep the import's source, and back up again when the import has copied everything."
AFTER_RESTORE = "Keep the import's source, which has those objects, or use a later backup."


def describe(buckets: Sequence[str], count: int = 0) -> str:
    """Return a sentence that names the buckets which are incomplete in a backup.

    Return "" if `buckets` is empty.

    Args:
        buckets: The buckets that were still being imported. The list may be truncated.
        count: The total number of those buckets, if `buckets` is truncated.
    """
    if not buckets:
        return ""
    shown = buckets[:NAMES_SHOWN]
    names = ", ".join(shown)
    if (more := max(count, len(buckets)) - len(shown)) > 0:
        names += f" and {more:,} more"
    return (
        f"The backup is incomplete: it lacks objects of {names} that an import had not copied yet "
        "when the backup began."
    )


def with_advice(buckets: Sequence[str], advice: str, count: int = 0) -> str:
    """Return the sentence from `describe` followed by `advice`, or "" if `buckets` is empty."""
    return f"{describe(buckets, count)} {advice}" if buckets else ""
