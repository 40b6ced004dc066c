"""Defines `Source`, the interface through which an import reads the bucket that it copies.

`S3Source` implements it for a bucket at another S3 server, and `DriveSource` for a bucket on the
drives of a stopped MinIO.

An import lists the keys (`list_keys`), and gets a `ListedVersion` for each object version. It asks
`part_sizes` how to fetch a version, and then fetches it whole (`open`) or in parts (`read`). Last,
it compares the MD5s of the fetched bytes with the version's entity tag (ETag). If they do not
match, it calls `verify`.

A `SourceObject` is a `ListedVersion` together with the version's headers. A `version_id` of ""
means the newest version of a key.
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
    """A bucket that is being imported. In each list of a key's versions, the oldest comes first.

    The methods raise two errors that are borrowed from replication. `PeerError` means that the
    source as a whole fails or answers wrongly. `EventRefused` means that one object cannot be read,
    while others may succeed.
    """

    # Decides how many transfers from the source run at once. The number grows while transfers end
    # quickly, and shrinks when they are slow or fail.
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
        """Return whether a key exists on MinIO's drives, even if `list_keys` omits it.

        MinIO's listing hides some keys (see `keys_below`), and a hidden key must not be taken for a
        deleted one. `S3Source` asks MinIO's admin API. A source that cannot tell returns False.
        """

    def keys_below(self, key: str) -> list[list[ListedVersion]] | None:
        """Return the keys that an object hides from the listing; None if the source cannot tell.

        MinIO does not list a key such as `a/b` while an object `a` exists. The result has one list
        of versions for each hidden key, so `keys_below("a")` includes the list for `a/b`.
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

        The bytes may be right all the same, because not every entity tag is made from MD5s.

        Args:
            found: The object that was fetched.
            parts: The size and MD5 of each fetched part; one item for an object without parts.
            pace: Limits the bandwidth, if the object must be read again.

        Returns:
            True if the bytes are verified, for example by another checksum that the source has
            recorded. False if nothing can verify them; they may then be stored as unverified.

        Raises:
            BytesMismatch: The bytes are wrong, and must not be stored.
        """

    def read_for_client(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        """Yield a range of a version, like `read`, for sending straight to a client.

        The caller does not verify the bytes, so a source that is able to check them does so.
        """
