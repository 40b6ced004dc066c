"""A bucket on MinIO's drives as the source of an import."""

import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress

from django.conf import settings

from replication.log.errors import EventRefused
from replication.regions.importing.core.import_plan import (
    LISTED_MAX,
    WHOLE_BYTES_MAX,
    ListedVersion,
    Options,
    SourceObject,
)
from replication.regions.importing.drives import minio_catalog
from replication.regions.importing.drives.core import stored_objects
from replication.regions.importing.drives.core.stored_objects import Unreadable
from replication.regions.importing.drives.version_reads import VersionReader
from replication.regions.importing.drives.volume import Found, Volume, open_volume
from replication.regions.s3_endpoints.parallel_transfers import window_of
from rs3gw.common import process_state
from rs3gw.common.cache import Expiring
from rs3gw.common.environment import minio_drives
from rs3gw.storage.core.disk_states import DiskState
from rs3gw.storage.disks import disk_list
from rs3gw.storage.models import Bucket, ObjectVersion

# MD5 is about so many times faster than the checksums of shards.
MD5_SPEEDUP = 100
# A client waits for no longer check of a whole object.
CHECKED_BYTES_MAX = 2 * 2**30
INTACT_KEPT_MAX = 10_000
VOLUME_SECONDS = 5.0
# The versions that this process has compared with their entity tags.
_intact: set[tuple[str, ListedVersion]] = process_state.resettable(set())


def answering_drives() -> list[str]:
    hanging = {disk.path for disk in disk_list.all_disks() if disk.state == DiskState.HANGING}
    drives = settings.RS3GW_MINIO_DRIVES
    return [drive for drive in drives if f"{drive}/{minio_drives.OWN_FOLDER}" not in hanging]


_volume: Expiring[Volume] = Expiring(lambda: open_volume(answering_drives()), VOLUME_SECONDS)


class DriveSource:
    """Lists from the catalog, and reads from the drives. See `import_source.Source`."""

    def __init__(self, bucket: Bucket, options: Options) -> None:
        self._bucket, self._name, self._since_ms = bucket, options.source, options.since_ms
        # A key may have thousands of versions, and all are in one file.
        self._last_key = threading.local()
        self.window = window_of("", is_upload=False)

    def keys_from(self, first: str, count: int) -> list[list[ListedVersion]]:
        """Return the versions of `count` keys from `first` on; of fewer only at the end."""
        found: list[list[ListedVersion]] = []
        while (wanted := count - len(found)) and (
            keys := minio_catalog.keys_from(self._name, first, wanted)
        ):
            found += self._without_deleted(keys)
            first = keys[-1][0].key + "\0"
        return found

    def _without_deleted(self, keys: list[list[ListedVersion]]) -> list[list[ListedVersion]]:
        """Leave out what an earlier import has brought, and clients have deleted since."""
        if not self._since_ms:
            return keys
        rows = ObjectVersion.objects.filter(bucket=self._bucket, key__in=[k[0].key for k in keys])
        here = set(rows.values_list("key", "version_id"))

        def is_offered(one: ListedVersion) -> bool:
            is_new = one.modified_ms > self._since_ms
            return is_new or not one.version_id or (one.key, one.version_id) in here

        return list(filter(None, (list(filter(is_offered, versions)) for versions in keys)))

    def list_keys(
        self, after: str, *, has_versions: bool
    ) -> tuple[list[list[ListedVersion]], bool]:
        keys = self.keys_from(after and after + "\0", LISTED_MAX)
        return keys, len(keys) < LISTED_MAX

    def versions_of(self, key: str) -> list[ListedVersion]:
        keys = [one for one in minio_catalog.keys_from(self._name, key, 1) if one[0].key == key]
        return next(iter(self._without_deleted(keys)), [])

    def is_on_drives(self, key: str) -> bool:
        return bool(self.versions_of(key))

    def keys_below(self, key: str) -> list[list[ListedVersion]]:
        """The catalog hides none."""
        return []

    def head(self, key: str, version_id: str = "") -> SourceObject | None:
        with suppress(EventRefused):
            return self._describe(key, version_id)
        return None

    def part_sizes(self, listed: ListedVersion) -> Sequence[int]:
        return self._describe(listed.key, listed.version_id).part_sizes

    def open(self, key: str, version_id: str = "") -> tuple[SourceObject, Iterator[bytes]]:
        found = self._describe(key, version_id)
        return found, self.read(found.listed, 0, found.listed.size_bytes)

    def read(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        with _reading(listed.key):
            reader = self._unchanged(listed)
            yield from reader.read(start, length, is_strict=not reader.opened.has_comparable_etag)

    def read_again(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        with _reading(listed.key):
            yield from self._unchanged(listed).read(start, length, is_strict=True)

    def read_for_client(self, listed: ListedVersion, start: int, length: int) -> Iterator[bytes]:
        with _reading(listed.key):
            reader = self._unchanged(listed)
            if reader.is_checked_by_blocks or not reader.opened.has_comparable_etag:
                yield from reader.read(start, length, is_strict=True)
            elif length == listed.size_bytes > WHOLE_BYTES_MAX:
                yield from reader.read_and_compare()
            else:
                is_intact = self._is_known_intact(reader, length)
                yield from reader.read(start, length, is_strict=not is_intact)

    def _is_known_intact(self, reader: VersionReader, wanted_bytes: int) -> bool:
        """Compare a whole object with its entity tag, if that is the faster check of a range."""
        listed, block_bytes = reader.opened.listed, reader.opened.stored.block_bytes
        size_bytes_max = min(CHECKED_BYTES_MAX, MD5_SPEEDUP * max(wanted_bytes, block_bytes))
        if (self._name, listed) not in _intact and listed.size_bytes <= size_bytes_max:
            if len(_intact) >= INTACT_KEPT_MAX:
                _intact.clear()
            with suppress(ValueError):
                for _ in reader.read_and_compare():
                    pass
                _intact.add((self._name, listed))
        return (self._name, listed) in _intact

    def _describe(self, key: str, version_id: str) -> SourceObject:
        with _reading(key):
            return self._reader(key, version_id).opened.describe()

    def _unchanged(self, listed: ListedVersion) -> VersionReader:
        reader = self._reader(listed.key, listed.version_id)
        if reader.opened.listed != listed:
            raise ValueError("MinIO has changed it")
        return reader

    def _reader(self, key: str, version_id: str) -> VersionReader:
        volume = _volume.get()
        if getattr(self._last_key, "name", None) != key:
            self._last_key.versions = volume.versions(self._name, key)
            self._last_key.name = key
        found: Found | None = self._last_key.versions.get(version_id)
        if found is None or found.held.version.stored is None:
            raise ValueError("too few drives have it")
        version = found.held.version
        return VersionReader(
            stored_objects.open_object(self._name, key, version, volume.master_key), found
        )


@contextmanager
def _reading(key: str) -> Iterator[None]:
    try:
        yield
    except (ValueError, Unreadable) as error:
        raise EventRefused(f"{key} cannot be read from MinIO's drives: {error}") from None
