"""What tells a region from an earlier one of its name, and which of that one's changes it lost."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from rs3gw.storage.core.siblings import Stamp

# In `kept`, the number of a writer that is still running.
ALL = 2**62


@dataclass(frozen=True, slots=True, kw_only=True)
class Identity:
    """One life of a region. The next one begins when the region is rebuilt or restored.

    Attributes:
        lost_before_hlc: No later change was lost; 0 if the region has asked for nothing back.
        kept: For each writer of the region, the last change that it had when it asked.
        emptied: Writers whose changes count as applied, although the backup had no objects.
    """

    id: str = ""
    lost_before_hlc: int = 0
    kept: Mapping[str, int] = field(default_factory=dict)
    emptied: tuple[int, ...] = ()

    def has_lost(self, change: Stamp) -> bool:
        """Return whether the region has asked for a change that was made in its name."""
        is_earlier = 0 <= change.hlc < self.lost_before_hlc
        return is_earlier and change.seq > self.kept.get(str(change.actor), 0)
