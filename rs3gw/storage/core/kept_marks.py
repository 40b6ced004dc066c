"""The mark of a version that another region has deleted, and that this region still has."""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any


@dataclass(frozen=True, slots=True, kw_only=True)
class KeptMark:
    """When and how a version was deleted.

    Attributes:
        hlc: The time of the delete.
        region: Where it was deleted.
        is_by_marker: Whether only a delete marker hides it there.
        was_older: Whether it could then be read only by its version ID.
    """

    hlc: int
    region: str = ""
    is_by_marker: bool = False
    was_older: bool = False

    def to_json(self) -> dict[str, Any]:
        return asdict(self)

    @classmethod
    def from_json(cls, value: Mapping[str, Any]) -> KeptMark:
        """Read a mark; one without a valid time is older than every grant of access."""
        time = value.get("hlc")
        return cls(
            hlc=time if isinstance(time, int) and 0 <= time < 2**63 else 0,
            region=str(value.get("region", "")),
            is_by_marker=value.get("is_by_marker") is True,
            was_older=value.get("was_older") is True,
        )

    def merge(self, other: KeptMark) -> KeptMark:
        """Return the mark of a version that was deleted twice: the first time counts."""
        first = self if self.hlc <= other.hlc else other
        return replace(first, is_by_marker=self.is_by_marker and other.is_by_marker)
