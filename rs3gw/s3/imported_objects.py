"""Lets S3 requests reach objects that an import has not copied into their bucket yet.

An import copies objects from a *source*: another S3 store, or the drives of a stopped MinIO.
Clients may already use the bucket while the import is *open*, that is, not finished or cancelled.
The S3 handlers then use this module to read and list the objects that are still at the source.

This module only declares the interface. The implementation is in `rs3gw.importing`, which depends
on this package and so cannot be imported here. Each `Slot` below is a placeholder for a function,
which `rs3gw.wiring` fills in. A `Slot[[Argument], Result]` is called like that function, as in
`source_reads().find_at_source(...)`.

An `Entry` is the metadata of one version of an object.
"""

from collections.abc import Iterator
from typing import Protocol

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.slots import Slot
from rs3gw.storage import listing
from rs3gw.storage.core.key_order import Page
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.listing import VersionPage, Visible
from rs3gw.storage.models import Bucket


class NotArrived(Rs3gwError):
    """The request needs objects that an import has not copied yet."""

    code = "ServiceUnavailable"
    retryable = True
    default_message = (
        "The bucket is being imported, and this needs objects that have not arrived. Retry when "
        "`rs3gw imports` says that they are here."
    )


class SourceReads(Protocol):
    """Reads from the source of a bucket's import. Each call can raise `ServiceUnavailable`."""

    def is_importing(self, bucket: Bucket) -> bool: ...

    def require_arrived(self, bucket: Bucket) -> None: ...

    def find_at_source(
        self,
        bucket: Bucket,
        key: str,
        *,
        is_stored: bool,
        version_id: str | None = None,
        held: Entry | None = None,
    ) -> Entry | None:
        """Look for an object at the source, and return the version that a client should get.

        Args:
            is_stored: True asks to copy the object into the bucket before returning, as a request
                that changes the object needs. With False, the result may describe an object that
                exists only at the source (see `is_at_source`).
            version_id: The version to look for; None for the current one.
            held: The imported version that the caller has already found in the bucket, if any. The
                source may have a newer one.

        Returns:
            The version, or None if there is none. If no import of the bucket is open, the result is
            `held`.
        """

    def import_on_demand(self, bucket: Bucket, entry: Entry) -> Entry:
        """Copy an object that `is_at_source` into the bucket, and return its entry there.

        A large object is not copied. Neither is any object of an import that copies all versions,
        because the older versions must be imported first. `entry` is then returned unchanged.
        """

    def open_at_source(
        self, bucket: Bucket, entry: Entry, start: int, length: int
    ) -> Iterator[bytes]:
        """Stream a range of an object's bytes from the source."""


class MergedListings(Protocol):
    """Lists the keys of a bucket together with the keys that are still at the source of its import.

    `is_visible` is a function that says whether the client may see a version; None shows all.
    """

    def list_keys(
        self,
        *,
        bucket: Bucket,
        prefix: str = "",
        delimiter: str = "",
        start_after: str = "",
        max_keys: int = 1000,
        is_visible: Visible | None = None,
    ) -> Page[Entry]:
        """Return a page of current objects, like `rs3gw.storage.listing.list_keys`."""

    def list_versions(  # noqa: PLR0913  (the parameters of a listing)
        self,
        *,
        bucket: Bucket,
        prefix: str = "",
        delimiter: str = "",
        key_marker: str = "",
        version_marker: str = "",
        max_keys: int = 1000,
        is_visible: Visible | None = None,
    ) -> VersionPage:
        """Return a page of versions, like `rs3gw.storage.listing.list_versions`."""


# These two return the implementations of the protocols above.
source_reads: Slot[[], SourceReads] = Slot()
merged_listings: Slot[[], MergedListings] = Slot()
# Whether the bucket with this name has an open "exact" import, which keeps the version ids and
# dates that the objects have at the source. Lifecycle rules wait for such an import, because an old
# version may look like the current one until all versions have arrived.
is_exact_import_open: Slot[[str], bool] = Slot()


def is_importing(bucket: Bucket) -> bool:
    """Return whether an import may still add objects to a bucket."""
    return source_reads().is_importing(bucket)


def require_arrived(bucket: Bucket) -> None:
    """Raise `NotArrived` while an import has not copied all objects of a bucket.

    Call this before work that takes the database's rows for all that the bucket has.
    """
    source_reads().require_arrived(bucket)


def lister(bucket: Bucket) -> MergedListings:
    """Return what lists a bucket whole. During an import, that may raise `ServiceUnavailable`."""
    return merged_listings() if is_importing(bucket) else listing


def is_at_source(entry: Entry) -> bool:
    """Return whether an object exists only at the source of an import."""
    # Such an entry has no row in the database. `headers.imported` has the import's notes on the
    # object's origin. Copied objects can have those notes too, so they alone do not tell.
    return entry.row_id is None and bool(entry.headers.imported)
