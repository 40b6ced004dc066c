"""Defines `Source`, the interface through which an import reads the bucket that it copies.

`S3Source` implements it for a bucket at another S3 server, and `DriveSource` for a bucket on the
drives of a stopped MinIO. A `ListedVersion` is a version as a listing shows it, and a
`SourceObject` adds the version's headers.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Protocol

from replication.log.errors import EventRefused
from replication.regions.core.endpoint_window import EndpointWindow
from rs3gw.importing.core.import_plan import ListedVersion, PartDigest, SourceObject

# A function that wraps a stream of chunks to keep it within the bandwidth limit of an import.
Pace = Callable[[Iterable[bytes]], Iterator[bytes]]


class BytesMismatch(EventRefused):
    """The bytes of an object differ from what its source recorded when they were written."""


class Source(Protocol):
    """A bucket that is being imported. The versions of a key come with the oldest first.

    All methods raise `PeerError` if the source fails or answers wrongly, and `EventRefused` if one
    object cannot be read.
    """

    # What has been learned about the source's speed, which limits the parallel transfers.
    window: EndpointWindow

    def list_keys(
        self, after: str, *, has_versions: bool
    ) -> tuple[list[list[ListedVersion]], bool]:
        """Return the next page of keys after `after`, and whether it is the last page.

        Each key is a list of its versions. Without `has_versions`, only the newest version is
        needed.
        """

    def versions_of(self, key: str) -> list[ListedVersion]:
        """Return all versions of one key."""

    def is_on_drives(self, key: str) -> bool:
        """Return whether MinIO stores a key, listed or not; False if that is unknown."""

    def keys_below(self, key: str) -> list[list[ListedVersion]] | None:
        """Return the keys that the listing omits below an object; None if that is unknown.

        MinIO does not list a key such as `a/b` while an object `a` exists.
        """

    def head(self, key: str, version_id: str = "") -> SourceObject | None:
        """Return an object's headers; None if the source has no such object."""

    def part_sizes(self, listed: ListedVersion) -> Sequence[int]:
        """Return the sizes of the parts in which to fetch an object; empty to fetch it whole."""

    def open(self, key: str, version_id: str = "") -> tuple[SourceObject, Iterator[bytes]]:
        """Return an object's headers, and an iterator over all its bytes."""

    def read(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        """Yield a range of an unchanged object, which the caller compares with its entity tag."""

    def verify(self, found: SourceObject, parts: Sequence[PartDigest], pace: Pace) -> bool:
        """Verify fetched bytes by other means, after their MD5s did not match the entity tag.

        Returns:
            True if something else that the source recorded verifies the bytes. False if the bytes
                may be stored, but nothing verifies them.

        Raises:
            BytesMismatch: The bytes are wrong, and must not be stored.
        """

    def read_for_client(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        """Yield a range like `read`, for a caller that sends the bytes to a client unchecked."""
