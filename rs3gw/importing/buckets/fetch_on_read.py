"""Fetches a key that an import has not copied yet, when a client asks for it.

While a bucket is imported from another S3 server or from MinIO's drives (the "source"), clients may
already use the bucket here. Small objects are stored and then read like any other. A large object
is streamed from the source, and the import job stores it later. HEAD requests get the source's
response. An `Entry` is the metadata of one object version, and is `is_at_source` if its bytes are
not stored here yet.

An "exact" import keeps version ids and dates. It also compares its copies with the source,
because clients may still write there.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING
from uuid import UUID

from django.conf import settings

from cluster.errors import PeerError
from replication.log import job_owners
from replication.log.core.circuit_breaker import Outcome, Permission
from replication.log.errors import EventRefused, KeyClaimed
from replication.log.sending import link_breakers
from replication.log.writes import bucket_consistency
from replication.models import CopyJob, ReplicationRegion
from rs3gw.bodies.body_reads import prepend_chunk
from rs3gw.common import cache, clock
from rs3gw.common.cache import Expiring
from rs3gw.common.errors import Rs3gwError
from rs3gw.importing.buckets import import_jobs
from rs3gw.importing.core import version_comparison
from rs3gw.importing.core.import_plan import (
    WHOLE_BYTES_MAX,
    Deletes,
    Options,
    Phase,
    SourceObject,
    key_problem,
)
from rs3gw.importing.objects.exact_versions import (
    KeyHistory,
    listed_entry,
    read_key_entries,
)
from rs3gw.importing.objects.fetched_objects import (
    KeyChangedLocally,
    Transfer,
    headers_of,
    import_version,
)
from rs3gw.importing.objects.import_source import Source
from rs3gw.s3.imported_objects import NotArrived
from rs3gw.storage import key_heads, selectors
from rs3gw.storage.core.objects import NULL_VERSION, Entry, PartInfo
from rs3gw.storage.models import Bucket

if TYPE_CHECKING:
    from rs3gw.importing.s3_source.source_bucket import S3Source

# A process sees an import's progress within this time, so that not every 404 queries the database.
CACHE_SECONDS = 1.0
# How many requests of one process may ask source servers at once, and how many seconds a further
# request waits for its turn.
FETCHES_MAX = 8
WAIT_SECONDS_MAX = 5.0
UNREADABLE = (
    "The bucket is being imported, and some of its objects cannot be read from MinIO's drives. "
    "`rs3gw takeover` names them. Bring them back, or finish the import to go on without them."
)


class SourceUnavailable(Rs3gwError):
    """The source is unreachable, so it is unknown whether the object exists."""

    code = "ServiceUnavailable"
    retryable = True
    default_message = (
        "The bucket is being imported, and its source does not give now what has not arrived. "
        "Retry later. If the source is gone for good, cancel the import."
    )


def _read_imports() -> tuple[bytes, dict[UUID, CopyJob]]:
    """Return the cache version, and the import that is still copying into each bucket."""
    version, by_incarnation = cache.version(), {}
    for job in import_jobs.unfinished():
        bucket = selectors.find_bucket(job.bucket)
        is_copying = job.phase != Phase.PROTECT
        if is_copying and bucket is not None and job_owners.job_bucket_owner(job) == bucket.owner:
            by_incarnation[bucket.incarnation] = job
    return version, by_incarnation


_imports = Expiring(_read_imports, CACHE_SECONDS)
_fetches = threading.BoundedSemaphore(FETCHES_MAX)
forget = _imports.forget


def _import_of(bucket: Bucket) -> CopyJob | None:
    version, jobs = _imports.get()
    if version != cache.version():
        # An import may have begun, and even one second of empty listings would be wrong.
        forget()
        _, jobs = _imports.get()
    return jobs.get(bucket.incarnation)


def open_import(bucket: Bucket) -> CopyJob | None:
    """Return the bucket's unfinished import if that import serves missing keys, or else None."""
    job = _import_of(bucket)
    return job if job is not None and job.options.get("reads_through", True) else None


def is_importing(bucket: Bucket) -> bool:
    """Return whether an import may still add objects to a bucket."""
    return _import_of(bucket) is not None


def require_arrived(bucket: Bucket) -> None:
    """Raise `NotArrived` unless the bucket's import, if any, has copied all that it found."""
    job = _import_of(bucket)
    if job is not None and not import_jobs.has_copied_all(job):
        raise NotArrived


def find_at_source(
    bucket: Bucket,
    key: str,
    *,
    is_stored: bool,
    version_id: str | None = None,
    held: Entry | None = None,
) -> Entry | None:
    """Return an object that has not arrived yet; None if the source does not have it either.

    Without `is_stored`, the result may be `is_at_source`. `held` is the imported version that the
    caller has found here.

    Raises:
        SourceUnavailable: The source does not answer.
        Rs3gwError: The object cannot be stored.
    """
    job = open_import(bucket)
    if job is None or key_problem(key) or (held and version_id):
        return held
    if job.options.get("is_exact"):
        try:
            return _find_exact_version(job, bucket, key, version_id, is_stored=is_stored)
        except SourceUnavailable:
            # A read from MinIO's drives fails only for a version that is newer than `held`, so
            # `held` would be a stale answer.
            if held is None or (job.options.get("is_from_drives") and not is_stored):
                raise
            return held
    # A listing gives an object the id `null` before it arrives, unless the bucket has versions.
    is_other_version = version_id and (version_id != NULL_VERSION or bucket.versioning)
    if held or is_other_version or key_heads.has_values(bucket.pk, key):
        # The key has arrived, or was deleted here.
        return held
    with _source_connection(job) as source:
        source_object = source.head(key)
        if source_object is None:
            return None
        if not is_stored:
            return _entry_at_source(bucket, source_object, is_exact=False)
        bucket_consistency.preflight(bucket)
        with suppress(KeyChangedLocally):
            import_version(source, bucket, source_object.listed, Transfer())
    return selectors.find_version(bucket, key)


def _find_exact_version(
    job: CopyJob, bucket: Bucket, key: str, version_id: str | None, *, is_stored: bool
) -> Entry | None:
    """Return the version that a client would get if the import of its key were complete."""
    entries = read_key_entries(bucket, key, version_id)
    local = version_comparison.entries_by_version_id(entries).values()
    live = version_comparison.ordered_live_versions(entries)
    if live and not version_comparison.is_imported(live[-1]):
        return live[-1]
    is_deleted_here = not all(map(version_comparison.is_imported, local))
    if is_deleted_here and (version_id or not bucket.versioning):
        return None
    # A read hides a copy that the source no longer has, but only a person's decision deletes it.
    shows_unlisted = import_jobs.keeps_copies_of_deleted(job)
    deletes = Deletes(Options.from_json(job.options).deletes)
    with _source_connection(job) as source:
        versions = source.versions_of(key)
        if not versions and not entries and _may_be_hidden(job, key):
            raise SourceUnavailable(UNREADABLE)
        if is_stored:
            bucket_consistency.preflight(bucket)
            history = KeyHistory(source, bucket, key, Transfer(), deletes)
            history.sync(versions, with_attributes=bool(version_id))
            if shows_unlisted or not history.kept:
                return selectors.find_version(bucket, key, version_id)
            entries = read_key_entries(bucket, key, version_id)
        wanted = [one for one in versions if version_id in (None, one.version_id)]
        merged = version_comparison.merged_versions(
            wanted, entries, keeps_unlisted_copies=shows_unlisted
        )
        newest = merged[-1] if merged else None
        if newest is None or isinstance(newest, Entry):
            return newest
        if newest.is_delete:
            return listed_entry(bucket, newest)
        source_object = source.head(key, newest.version_id)
    if source_object is None:
        raise SourceUnavailable
    away = _entry_at_source(bucket, source_object, is_exact=True)
    current = selectors.find_version(bucket, key) if version_id else None
    is_hidden = current is not None and not version_comparison.is_imported(current)
    headers = replace(away.headers, lock=source_object.lock)
    return replace(away, headers=headers, is_latest=newest == versions[-1] and not is_hidden)


def _may_be_hidden(job: CopyJob, key: str) -> bool:
    options = Options.from_json(job.options)
    return options.is_from_drives and import_jobs.open_drives(options).may_hide_key(key)


def import_on_demand(bucket: Bucket, entry: Entry) -> Entry:
    """Store an object that `is_at_source` and return its entry; raises like `find_at_source`.

    A large object stays at the source, and so does one whose older versions must be imported first.
    """
    job = open_import(bucket)
    has_versions = job is None or Options.from_json(job.options).has_versions
    if has_versions or entry.size_bytes > WHOLE_BYTES_MAX:
        return entry
    with suppress(KeyClaimed):
        return find_at_source(bucket, entry.key, is_stored=True) or entry
    # The import or another request is storing it now; its bytes can be passed through meanwhile.
    return selectors.find_version(bucket, entry.key) or entry


def open_at_source(bucket: Bucket, entry: Entry, start: int, length: int) -> Iterator[bytes]:
    """Stream a range from the source; raise `SourceUnavailable` if it fails or has changed."""
    job = open_import(bucket)
    if job is None:
        raise SourceUnavailable
    with _source_connection(job) as source:
        head = source.head(entry.key, entry.headers.imported.get("version", ""))
        if head is None or head.listed.mark != entry.headers.imported:
            raise SourceUnavailable
        chunks = source.read_for_client(head.listed, start, length)
        first = next(chunks, b"")
    return prepend_chunk(first, chunks)


@contextmanager
def _source_connection(job: CopyJob) -> Iterator[Source]:
    """Open the source of an import; turn its errors into `SourceUnavailable`."""
    options = Options.from_json(job.options)
    if not options.is_from_drives:
        with server_connection(job) as source:
            yield source
        return
    try:
        yield import_jobs.open_drives(options)
    except EventRefused:
        raise SourceUnavailable from None


@contextmanager
def server_connection(job: CopyJob) -> Iterator[S3Source]:
    """Connect to an import's S3 server, and report the outcome to the link's circuit breaker."""
    link = link_breakers.region_key(job.region)
    region = ReplicationRegion.objects.filter(name=job.region).first()
    if region is None or link_breakers.send_permission(link) is Permission.WAIT:
        raise SourceUnavailable
    if not _fetches.acquire(timeout=WAIT_SECONDS_MAX):
        raise SourceUnavailable
    # The client library is large: only nodes that import load it.
    from rs3gw.importing.s3_source.source_bucket import connect

    outcome, reason = Outcome.OK, ""
    try:
        yield connect(region, Options.from_json(job.options).source)
    except PeerError as error:
        failure = link_breakers.classify_error(error)
        # One object that may not be read does not mean that the source is down.
        if failure is not None and failure is not Outcome.CONFIG_ERROR:
            outcome, reason = failure, error.message
        raise SourceUnavailable from None
    except EventRefused:
        raise SourceUnavailable from None
    finally:
        link_breakers.record_outcome(link, outcome, reason)
        _fetches.release()


def _entry_at_source(bucket: Bucket, source_object: SourceObject, *, is_exact: bool) -> Entry:
    """Return an entry that describes an object whose bytes are still only at the source."""
    parts = enumerate(source_object.part_sizes, start=1)
    return Entry(
        bucket_id=bucket.pk,
        key=source_object.listed.key,
        version_id=source_object.listed.version_id or NULL_VERSION,
        etag=source_object.listed.tag,
        size_bytes=source_object.listed.size_bytes,
        parts=tuple(PartInfo(number=n, size_bytes=size, etag="", sha256="") for n, size in parts),
        headers=headers_of(bucket, source_object, is_exact=is_exact),
        last_modified=clock.from_ms(source_object.listed.modified_ms),
        origin_region=settings.RS3GW_REGION,
    )
