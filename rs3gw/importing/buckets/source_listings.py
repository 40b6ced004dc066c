"""Lists the source of an import for one request of a client, and merges it key by key.

`whole_listings` walks through such a listing together with the database. A key's `listed` versions
are those at the source, and `here` are its rows in the database, including those of deletes.
"""

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import islice
from typing import Protocol

from replication.models import CopyJob
from replication.regions.s3_endpoints.core import SIDECAR_KEY
from rs3gw.common import clock
from rs3gw.importing.buckets import fetch_on_read, import_jobs
from rs3gw.importing.buckets.fetch_on_read import SourceUnavailable
from rs3gw.importing.core.import_plan import (
    LISTED_MAX,
    FolderCursor,
    ListedVersion,
    Options,
    key_problem,
)
from rs3gw.importing.core.version_comparison import (
    is_imported,
    merged_versions,
    ordered_live_versions,
)
from rs3gw.s3.imported_objects import NotArrived
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.models import Bucket

# A listing asks a server nothing more after this time; clients usually wait for a minute.
SERVER_SECONDS_MAX = 15.0

type Versions = Sequence[Entry | ListedVersion]


class SourceTooSlow(SourceUnavailable):
    """The time of one listing is used up."""


@dataclass(frozen=True, slots=True)
class Query:
    """What a client lists. Without `has_versions`, it wants only the current objects."""

    bucket: Bucket
    prefix: str
    delimiter: str
    start_after: str
    keys_max: int
    has_versions: bool


class SourceListing(Protocol):
    """The keys of a source. Each method raises a 503 error if it cannot give a whole answer."""

    def keys_from(self, first: str, count: int) -> list[list[ListedVersion]]:
        """Return the versions of the next keys; `first` never decreases from call to call."""

    def is_group(self, key: str) -> bool:
        """Return whether a name from `keys_from` is a common prefix that stands for its keys."""

    def versions_of(self, key: str) -> list[ListedVersion]:
        """Return the versions of one key that keep their ids here."""

    def merge(self, key: str, listed: Sequence[ListedVersion], here: Sequence[Entry]) -> Versions:
        """Return the versions that reads of a key find, the oldest first."""


def open_listing(job: CopyJob, query: Query) -> SourceListing:
    """Return the listing of an import's source."""
    options = Options.from_json(job.options)
    if options.is_from_drives:
        return _DriveListing(options, query)
    return (_ExactServerListing if options.is_exact else _ServerListing)(job, query)


class _DriveListing:
    """Lists the catalog of MinIO's drives."""

    def __init__(self, options: Options, query: Query) -> None:
        self._source, self._query = import_jobs.open_drives(options), query
        if self._source.may_hide_keys(query.prefix):
            raise SourceUnavailable(fetch_on_read.UNREADABLE)

    def keys_from(self, first: str, count: int) -> list[list[ListedVersion]]:
        return self._source.keys_from(first, count)

    def is_group(self, key: str) -> bool:
        return False

    def versions_of(self, key: str) -> list[ListedVersion]:
        return self._source.versions_of(key)

    def merge(self, key: str, listed: Sequence[ListedVersion], here: Sequence[Entry]) -> Versions:
        # A version that cannot be read has no id. It matters unless a client has replaced the key.
        readable = [version for version in listed if version.version_id]
        needed = listed if self._query.has_versions else listed[-1:]
        if not all(version.version_id for version in needed) and all(map(is_imported, here)):
            raise SourceUnavailable(fetch_on_read.UNREADABLE)
        return merged_versions(readable, here, keeps_unlisted_copies=True)


class _ServerListing:
    """Lists an S3 server for an ordinary import, whose copies get new version ids."""

    def __init__(self, job: CopyJob, query: Query, *, with_versions: bool = False) -> None:
        self._job, self._query = job, query
        self._deadline = clock.monotonic() + SERVER_SECONDS_MAX
        self._groups: set[str] = set()
        self._ahead: deque[list[ListedVersion]] = deque()
        self._keys = self._read_pages(with_versions=with_versions)

    def keys_from(self, first: str, count: int) -> list[list[ListedVersion]]:
        while self._ahead and self._ahead[0][0].key < first:
            self._ahead.popleft()
        following = (versions for versions in self._keys if versions[0].key >= first)
        self._ahead.extend(islice(following, max(0, count - len(self._ahead))))
        return list(islice(self._ahead, count))

    def is_group(self, key: str) -> bool:
        return key in self._groups

    def versions_of(self, key: str) -> list[ListedVersion]:
        return []

    def merge(self, key: str, listed: Sequence[ListedVersion], here: Sequence[Entry]) -> Versions:
        if here or SIDECAR_KEY.fullmatch(key):
            # As in reads, the source has no say about a key that has arrived or was deleted here.
            by_id = {entry.version_id: entry for entry in sorted(here, key=_stored_order)}
            return sorted((e for e in by_id.values() if not e.is_tombstone), key=_stored_order)
        if self._query.has_versions and self._query.bucket.versioning:
            # Its version ids will be drawn when it arrives.
            raise NotArrived
        return [replace(version, version_id=NULL_VERSION) for version in listed]

    def _read_pages(self, *, with_versions: bool) -> Iterator[list[ListedVersion]]:
        query = self._query
        cursor = FolderCursor(query.prefix, query.delimiter, query.start_after, with_versions)
        # The first page is about as long as the client's.
        count = min(LISTED_MAX, 2 * query.keys_max + 2)
        while not cursor.is_at_end:
            self._require_time()
            with fetch_on_read.server_connection(self._job) as source:
                page, groups = source.list_folder(cursor, count)
            self._groups.update(groups)
            page += ([ListedVersion(key=group)] for group in groups)
            page.sort(key=lambda versions: versions[0].key)
            yield from (versions for versions in page if not key_problem(versions[0].key))
            count = LISTED_MAX

    def _require_time(self) -> None:
        if clock.monotonic() > self._deadline:
            raise SourceTooSlow


class _ExactServerListing(_ServerListing):
    """Lists an S3 server for an exact import, whose copies follow the changes there.

    A copy whose key the source no longer lists stays in the listing until the import deletes it:
    the source may hide that key, or may have been emptied by mistake.
    """

    def __init__(self, job: CopyJob, query: Query) -> None:
        super().__init__(job, query, with_versions=query.has_versions)

    def versions_of(self, key: str) -> list[ListedVersion]:
        self._require_time()
        with fetch_on_read.server_connection(self._job) as source:
            return source.versions_of(key)

    def merge(self, key: str, listed: Sequence[ListedVersion], here: Sequence[Entry]) -> Versions:
        if self._query.has_versions:
            return merged_versions(listed, here, keeps_unlisted_copies=True)
        # `listed` is now the current object alone, without its id. That is enough for most keys.
        if not here:
            return listed
        live = ordered_live_versions(here)
        current = live[-1] if live and not live[-1].is_delete_marker else None
        is_changed_here = not all(map(is_imported, here))
        if live and not is_imported(live[-1]):
            return live
        if not self._query.bucket.versioning:
            is_outdated = listed and not is_changed_here and not _is_same(listed[0], current)
            return listed if is_outdated else live
        if not is_changed_here and (_is_same(listed[0], current) if listed else current is None):
            return live
        return merged_versions(self.versions_of(key), here, keeps_unlisted_copies=True)


def _stored_order(entry: Entry) -> tuple[bool, int, int, int]:
    return entry.is_latest, entry.hlc, entry.actor, entry.seq


def _is_same(listed: ListedVersion, copy: Entry | None) -> bool:
    if copy is None:
        return False
    is_as_old = clock.to_ms(copy.last_modified) // 1000 == listed.modified_ms // 1000
    return is_as_old and copy.headers.imported.get("etag") == listed.mark["etag"]
