"""Defines `Source`, the interface through which an import reads the bucket that it copies.

`S3Source` implements it for a bucket at another S3 server, and `DriveSource` for a bucket on the
drives of a stopped MinIO. A `ListedVersion` is a version as a listing shows it, and a
`SourceObject` adds the version's headers. An entity tag is an object's ETag, which is usually made
from the MD5s of its parts. A `version_id` of "" means the newest version of a key.

`EventRefused` is replication's error for one item that fails while others may succeed; an import
uses it for one object. `PeerError` is the error of the source as a whole.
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

        The page has one list of versions for each key. If `has_versions` is false, the caller needs
        only the newest version of each key.
        """

    def versions_of(self, key: str) -> list[ListedVersion]:
        """Return all versions of one key."""

    def is_on_drives(self, key: str) -> bool:
        """Return whether a key is on MinIO's drives, even if the listing omits it.

        A source that cannot tell returns False.
        """

    def keys_below(self, key: str) -> list[list[ListedVersion]] | None:
        """Return the keys that the listing omits below an object; None if that is unknown.

        MinIO does not list a key such as `a/b` while an object `a` exists. For the `key` `a`, the
        result has one list of versions for each such hidden key.
        """

    def head(self, key: str, version_id: str = "") -> SourceObject | None:
        """Return an object's headers; None if the source has no such object."""

    def part_sizes(self, listed: ListedVersion) -> Sequence[int]:
        """Return the sizes of the parts in which to fetch an object; empty to fetch it whole."""

    def open(self, key: str, version_id: str = "") -> tuple[SourceObject, Iterator[bytes]]:
        """Return an object's headers, and an iterator over all its bytes."""

    def read(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        """Yield `length` bytes from the offset `start` of a version.

        The object must not have changed since it was listed. The bytes need not be verified here,
        because the caller compares the whole object with its entity tag afterwards.
        """

    def verify(self, found: SourceObject, parts: Sequence[PartDigest], pace: Pace) -> bool:
        """Verify fetched bytes by other means, after their MD5s did not match the entity tag.

        Args:
            found: The object that was fetched.
            parts: The size and MD5 of each fetched part; one item for an object without parts.
            pace: Limits the bandwidth, if the object must be read again.

        Returns:
            True if something else that the source recorded verifies the bytes. False if the bytes
                may be stored, but nothing verifies them.

        Raises:
            BytesMismatch: The bytes are wrong, and must not be stored.
        """

    def read_for_client(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        """Yield a range like `read`, for a caller that sends the bytes straight to a client.

        That caller does not verify the bytes, so a source that is able to check them does so.
        """
