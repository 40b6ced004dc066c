"""Sums up in which regions the versions of a bucket were written."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Origins:
    """The origins of some versions; a time is None if there is no such version.

    Attributes:
        remote_region: One of the other regions that wrote versions.
    """

    local_count: int = 0
    first_local_hlc: int | None = None
    first_remote_hlc: int | None = None
    remote_region: str | None = None

    def __add__(self, other: "Origins") -> "Origins":
        return Origins(
            self.local_count + other.local_count,
            _earliest(self.first_local_hlc, other.first_local_hlc),
            _earliest(self.first_remote_hlc, other.first_remote_hlc),
            self.remote_region or other.remote_region,
        )

    @property
    def source_region(self) -> str:
        """Another region, if the oldest version was not written here; else ""."""
        is_remote = _earliest(self.first_local_hlc, self.first_remote_hlc) != self.first_local_hlc
        return (self.remote_region or "") if is_remote else ""


def _earliest(*times: int | None) -> int | None:
    return min((time for time in times if time is not None), default=None)
