"""What an import reads: a bucket at an S3 server, or on the drives of a stopped MinIO."""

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

    window: EndpointWindow

    def list_keys(
        self, after: str, *, has_versions: bool
    ) -> tuple[list[list[ListedVersion]], bool]:
        """Return the versions of each of the next keys, and whether those are the last keys."""

    def versions_of(self, key: str) -> list[ListedVersion]: ...

    def is_on_drives(self, key: str) -> bool:
        """Return whether MinIO stores a key, listed or not; False if that is unknown."""

    def keys_below(self, key: str) -> list[list[ListedVersion]] | None:
        """Return the keys that the listing hides behind an object; None if that is unknown."""

    def head(self, key: str, version_id: str = "") -> SourceObject | None:
        """Return an object's headers; None if the source has no such object."""

    def part_sizes(self, listed: ListedVersion) -> Sequence[int]:
        """Return the parts in which to store an object; none to store it whole."""

    def open(self, key: str, version_id: str = "") -> tuple[SourceObject, Iterator[bytes]]: ...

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
        """Like `read`, for bytes that are passed on without a check."""
