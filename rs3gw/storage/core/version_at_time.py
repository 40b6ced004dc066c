"""A bucket's history: which version readers saw at a time, and which versions must be kept."""

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass

from rs3gw.storage.core.siblings import Sibling, concurrent_values

DAYS_MAX = 36_500


@dataclass(frozen=True, slots=True)
class History:
    """How long a bucket keeps versions after they were overwritten or deleted.

    Attributes:
        days: 0 if history is off.
        delete_older: Whether versions are deleted after that time.
        since_ms: The time since which no version is missing, unless it is more than `days` ago.
    """

    days: int = 0
    delete_older: bool = False
    since_ms: int = 0

    @classmethod
    def from_text(cls, text: str) -> History:
        value = json.loads(text or "{}")
        return cls(**{name: value[name] for name in cls.__slots__ if name in value})

    def to_text(self) -> str:
        return json.dumps(asdict(self))


def versions_visible_since(siblings: Sequence[Sibling], oldest_hlc: int) -> set[str]:
    """Return the ids of the versions that show a key at any time from `oldest_hlc` on."""
    values = [one for one in siblings if not one.is_tombstone]
    old = [one for one in values if one.stamp.hlc <= oldest_hlc]
    # Old delete markers that hide no version are not needed: the key is absent either way.
    visible_then = () if all(one.is_marker for one in old) else concurrent_values(old)
    return {one.version_id for one in values if one.stamp.hlc > oldest_hlc or one in visible_then}
