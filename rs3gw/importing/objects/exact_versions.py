"""An exact import of one key: all its versions with their ids, dates, tags and locks."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial

from replication.log.errors import EventRefused, WriteIndeterminate
from replication.log.writes import bucket_writes, object_writes
from replication.repair import read_repair
from rs3gw.common import clock
from rs3gw.importing.core import version_comparison
from rs3gw.importing.core.import_plan import (
    VERSION_ID,
    Deletes,
    ListedVersion,
    SourceObject,
)
from rs3gw.importing.core.version_comparison import (
    entries_by_version_id,
    is_imported,
    is_missing,
    version_sort_key,
)
from rs3gw.importing.objects.fetched_objects import ExactCopy, Transfer, import_version
from rs3gw.importing.objects.import_source import Source
from rs3gw.storage import key_heads, rows, selectors, version_attributes
from rs3gw.storage.core.attribute_merging import LEGAL_HOLD, RETENTION, TAGGING, retention_value
from rs3gw.storage.core.objects import MODIFIED_MS, NULL_VERSION, Entry, ObjectHeaders
from rs3gw.storage.errors import NoSuchKey
from rs3gw.storage.models import Bucket


def read_key_entries(bucket: Bucket, key: str, version_id: str | None = None) -> list[Entry]:
    """Return all values of a key, or of one of its versions, with tombstones."""
    if version_id is None:
        ids = [one.row_id for one in rows.read_siblings(bucket.pk, key)]
    else:
        ids = [one.row_id for one in key_heads.read_version(bucket.pk, key, version_id)]
    step = selectors.KEYS_PER_BATCH
    return [e for at in range(0, len(ids), step) for e in rows.read_entries(ids[at : at + step])]


def listed_entry(bucket: Bucket, listed: ListedVersion) -> Entry:
    """Return an entry with the facts that a listing gives about a version.

    For a delete marker, these facts are complete.
    """
    return Entry(
        bucket_id=bucket.pk,
        key=listed.key,
        version_id=listed.version_id,
        is_delete_marker=listed.is_delete,
        etag=listed.tag,
        size_bytes=listed.size_bytes,
        headers=ObjectHeaders(owner=bucket.owner, imported=listed.mark),
        last_modified=clock.from_ms(listed.modified_ms),
    )


@dataclass(slots=True)
class KeyHistory:
    """Synchronises one key with its source. The job and requests may do so concurrently.

    Attributes:
        deletes: Only `APPLY` deletes versions. Otherwise `kept` counts them.
    """

    source: Source
    bucket: Bucket
    key: str
    transfer: Transfer
    deletes: Deletes
    fetched: tuple[ListedVersion, ...] = ()
    kept: int = 0

    def sync(self, versions: Sequence[ListedVersion], *, with_attributes: bool = False) -> None:
        """Fetch the missing versions, and delete those that the source has deleted.

        Args:
            versions: The source's listing, the oldest first.
            with_attributes: Also update tags and locks of the versions that are here already.

        Raises:
            EventRefused: A version cannot be read; all others were imported.
            PeerError, TransferInterrupted, Rs3gwError: As in `import_version`.
        """
        entries = read_key_entries(self.bucket, self.key)
        local, refused = entries_by_version_id(entries), {}
        for listed in versions:
            try:
                if is_missing(listed, local):
                    self._fetch(listed)
                elif with_attributes and not listed.is_delete:
                    self._update_attributes(local[listed.version_id])
            except EventRefused as error:
                refused[listed] = error
        if refused or version_comparison.deleted_at_source(versions, entries):
            # The listing may be older than what a request has fetched, or than a delete there.
            versions = self.source.versions_of(self.key)
            gone = version_comparison.deleted_at_source(versions, entries)
            # Delete nothing of a key that the source only hides from its listings.
            if not any(
                self.source.head(self.key, e.version_id) for e in gone if not e.is_delete_marker
            ):
                self._follow_deletes(gone)
        if self._misplaced(self.bucket):
            self._write(self._misplaced)
        for listed in refused.keys() & versions:
            raise refused[listed]

    def _follow_deletes(self, gone: Sequence[Entry]) -> None:
        """Delete the versions that the source has deleted, or else count them as kept."""
        if self.deletes is not Deletes.APPLY:
            self.kept = len(gone)
            return
        self.kept = 0
        for entry in gone:
            self._write(partial(self._tombstone, entry))

    def _fetch(self, listed: ListedVersion) -> None:
        if not VERSION_ID.fullmatch(listed.version_id):
            raise EventRefused(f"{self.key}: its version id cannot be used here")
        if listed.version_id != NULL_VERSION and not self.bucket.versioning:
            self.bucket = selectors.get_bucket(self.bucket.name)
        if listed.version_id != NULL_VERSION and not self.bucket.versioning:
            # Versioning was enabled at the source after its settings were imported.
            bucket_writes.put_bucket_setting(bucket=self.bucket, name="versioning", value="Enabled")
            self.bucket = selectors.get_bucket(self.bucket.name)
        if listed.is_delete:
            self._write(partial(self._insert, listed, listed_entry(self.bucket, listed)))
        else:
            exact = ExactCopy(partial(self._save, listed))
            import_version(self.source, self.bucket, listed, self.transfer, exact)
        self.fetched += (listed,)

    def _save(
        self, listed: ListedVersion, fetched: SourceObject, entry: Entry, inline: bytes | None
    ) -> None:
        # The listing has the more exact date, unless the object was overwritten since.
        if fetched.listed != listed:
            listed = fetched.listed
        entry.version_id, entry.etag = listed.version_id, listed.tag or entry.etag
        entry.last_modified = clock.from_ms(listed.modified_ms)
        entry.headers = replace(entry.headers, lock=fetched.lock)
        self._write(partial(self._insert, listed, entry), inline)

    def _write(self, make: object_writes.EntriesFactory, inline: bytes | None = None) -> None:
        # Fetch a client's recent write from another node, so that it stays the current version.
        read_repair.prepare_read(self.bucket, self.key, is_behind=True)
        # It is stored here, and on its way to the other nodes.
        with suppress(WriteIndeterminate):
            object_writes.write_entries(self.bucket, self.key, make, inline)

    def _insert(self, listed: ListedVersion, entry: Entry, bucket: Bucket) -> list[Entry]:
        """Return a new version, followed by the current one if that must stay above it."""
        if not is_missing(
            listed, entries_by_version_id(read_key_entries(bucket, self.key, listed.version_id))
        ):
            return []
        current = selectors.find_version(bucket, self.key)
        if (
            current
            and current.version_id != entry.version_id
            and version_sort_key(current) > version_sort_key(entry)
        ):
            return [with_preserved_date(entry), with_preserved_date(current)]
        return [with_preserved_date(entry)]

    def _misplaced(self, bucket: Bucket) -> list[Entry]:
        return list(
            map(
                with_preserved_date,
                version_comparison.out_of_order_versions(read_key_entries(bucket, self.key)),
            )
        )

    def _tombstone(self, entry: Entry, bucket: Bucket) -> list[Entry]:
        """Return the delete of a version, unless it is protected or was replaced meanwhile."""
        stored = entries_by_version_id(read_key_entries(bucket, self.key, entry.version_id)).get(
            entry.version_id
        )
        if bucket.history or stored is None or stored.headers.imported != entry.headers.imported:
            return []
        lock = stored.headers.lock
        if lock.get("hold") == "ON" or lock.get("until", "") > clock.utcnow().isoformat():
            return []
        headers = replace(stored.headers, imported={"etag": "delete"}, encryption={}, lock={})
        bare = replace(
            stored, headers=headers, etag="", sha256="", parts=(), is_delete_marker=False
        )
        return [with_preserved_date(replace(bare, is_tombstone=True))]

    def _update_attributes(self, entry: Entry) -> None:
        """Copy tags and locks that changed at the source, unless they changed here too."""
        source_object = self.source.head(self.key, entry.version_id) if is_imported(entry) else None
        if source_object is None:
            return
        here, there = entry.headers.lock, source_object.lock
        dot = version_attributes.VersionDot(entry.actor, entry.seq)
        changed_here = {one.name for one in version_attributes.read(dot)}
        changes: dict[str, Mapping[str, str]] = {}
        if TAGGING not in changed_here and source_object.headers.tags != entry.headers.tags:
            changes[TAGGING] = source_object.headers.tags
        if LEGAL_HOLD not in changed_here and "hold" in there and there["hold"] != here.get("hold"):
            changes[LEGAL_HOLD] = {"hold": there["hold"]}
        if "mode" in there:
            # Retention never gets weaker: the later date counts, and COMPLIANCE sorts first.
            mode = min(there["mode"], here.get("mode", there["mode"]))
            until = max(there["until"], here.get("until", ""))
            if (mode, until) != (here.get("mode"), here.get("until")):
                changes[RETENTION] = retention_value(mode, until, here)
        for name, value in changes.items():
            with suppress(NoSuchKey, WriteIndeterminate):
                object_writes.set_attribute(
                    bucket=self.bucket,
                    key=self.key,
                    version_id=entry.version_id,
                    name=name,
                    value=partial(_value_if_unchanged, entry, value),
                )


def _value_if_unchanged(
    expected: Entry, value: Mapping[str, str], actual: Entry
) -> Mapping[str, str]:
    if (actual.actor, actual.seq) != (expected.actor, expected.seq):
        raise NoSuchKey
    return value


def with_preserved_date(entry: Entry) -> Entry:
    """Return an entry that keeps its date when it is written."""
    if entry.headers.tier:
        # The body's location in the storage class belongs to the write that would be replaced.
        raise EventRefused(f"{entry.key}: a newer version was moved to {entry.headers.tier}")
    imported = {**entry.headers.imported, MODIFIED_MS: str(clock.to_ms(entry.last_modified))}
    return replace(entry, headers=replace(entry.headers, imported=imported))
