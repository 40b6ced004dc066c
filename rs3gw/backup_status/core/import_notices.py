"""Builds the warning for a backup that began while a bucket was still being imported.

An import copies a bucket from its source: another S3 store, or the drives of a stopped MinIO. A
backup that begins meanwhile lacks the objects that have not been copied yet. Commands, the admin
and the REST API show this warning with such a backup.
"""

from collections.abc import Sequence

# The most buckets that the notice names. The rest are counted.
NAMES_SHOWN = 5
# Callers pass these two texts to `with_advice`. The first is for a backup that was just made or
# checked, and the second for a backup that is being restored.
BACK_UP_AGAIN = "Keep the import's source, and back up again when the import has copied everything."
AFTER_RESTORE = "Keep the import's source, which has those objects, or use a later backup."


def describe(buckets: Sequence[str], count: int = 0) -> str:
    """Return a sentence that names the buckets which are incomplete in a backup.

    Return "" if `buckets` is empty.

    Args:
        buckets: The names of the buckets that were still being imported, or only some of the names.
        count: The total number of those buckets. Leave it at 0 if `buckets` names them all.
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
