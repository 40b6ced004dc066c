"""Fetching a key that an import has yet to bring, when a client asks for it.

Small objects are stored and then read as any other. A large one is passed through from its source,
and arrives with the import. HEAD requests are answered with what the source says.

An exact import also checks its copies with the source, where clients may still write.
"""

import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from django.conf import settings

from cluster.errors import PeerError
from replication.log import consistency, links
from replication.log.core.circuit_breaker import Outcome, Permission
from replication.log.errors import EventRefused, KeyClaimed
from replication.models import OPEN_STATES, CopyJob, CopyKind, ReplicationRegion
from replication.regions.core import import_history
from replication.regions.core.imports import WHOLE_BYTES_MAX, Found, Options, problem_of
from replication.regions.importing.history import KeyHistory, entries_of, marker_of
from replication.regions.importing.storing import Overtaken, Transfer, bring, with_bucket_defaults
from rs3gw.common import clock
from rs3gw.common.cache import Expiring
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import rows, selectors
from rs3gw.storage.core.objects import NULL_VERSION, Entry
from rs3gw.storage.models import Bucket

if TYPE_CHECKING:
    from replication.regions.importing.source import Source

# A process learns of a new import within this time, so that not every 404 asks the database.
KNOWN_SECONDS = 1.0
FETCHES_MAX = 8
WAIT_SECONDS_MAX = 5.0


class SourceSilent(Rs3gwError):
    """Only the source knows whether there is such an object, and it does not answer."""

    code = "ServiceUnavailable"
    retryable = True
    default_message = (
        "The bucket is being imported. This key has not arrived, and its source does not answer "
        "now. Retry later."
    )


def _read_imports() -> dict[str, CopyJob]:
    """Return the imports that read through, by bucket."""
    return {j.bucket: j for j in _open_imports() if Options.from_json(j.options).reads_through}


_open_imports = prepared(CopyJob.objects.filter(kind=CopyKind.IMPORT, state__in=OPEN_STATES))
_imports = Expiring(_read_imports, KNOWN_SECONDS)
_fetches = threading.BoundedSemaphore(FETCHES_MAX)
forget = _imports.forget


def seek(
    bucket: Bucket,
    key: str,
    *,
    is_stored: bool,
    version_id: str | None = None,
    held: Entry | None = None,
) -> Entry | None:
    """Return an object that has not arrived yet, None when its source has none either.

    If its bytes need not be stored here, the object that is returned may be `is_away`. `held` is
    the imported version that the caller has found here.

    Raises:
        SourceSilent: The source does not answer.
        Rs3gwError: It cannot be stored.
    """
    job = _imports.get().get(bucket.name)
    if job is None or problem_of(key) or (held and version_id):
        return held
    if job.options.get("is_exact"):
        try:
            return _seek_exact(job, bucket, key, version_id, is_stored=is_stored)
        except SourceSilent:
            if held is None:
                raise
            return held
    if held or version_id or rows.read_siblings(bucket.pk, key):
        # The key has arrived, or was deleted here.
        return held
    with _asking(job) as source:
        found = source.head(key)
        if found is None:
            return None
        if not is_stored:
            return _away(bucket, found)
        consistency.preflight(bucket)
        with suppress(Overtaken):
            bring(source, bucket, found.listed, Transfer())
    return selectors.find_version(bucket, key)


def _seek_exact(
    job: CopyJob, bucket: Bucket, key: str, version_id: str | None, *, is_stored: bool
) -> Entry | None:
    """Return the version that a client would get if the import of its key were complete."""
    entries = entries_of(bucket, key, version_id)
    held = import_history.by_id(entries)
    own = {name for name, entry in held.items() if not import_history.is_imported(entry)}
    shown = import_history.in_order(entries)
    if shown and shown[-1].version_id in own:
        return shown[-1]
    if own and (version_id or not bucket.versioning):
        return None
    with _asking(job) as source:
        versions = source.versions_of(key)
        wanted = [one for one in versions if version_id in (None, one.version_id)]
        listed = next((one for one in reversed(wanted) if one.version_id not in own), None)
        if is_stored:
            consistency.preflight(bucket)
            KeyHistory(source, bucket, key, Transfer()).sync(versions, with_labels=bool(version_id))
            return selectors.find_version(bucket, key, version_id)
        if listed is None:
            return None
        if not import_history.is_missing(listed, held):
            return held[listed.version_id]
        if listed.is_delete:
            return marker_of(bucket, listed)
        found = source.head(key, listed.version_id)
    if found is None:
        raise SourceSilent
    away = _away(bucket, found)
    return replace(away, headers=replace(away.headers, lock=found.lock))


def fetch(bucket: Bucket, entry: Entry) -> Entry:
    """Fetch an object that is still at the source, and return the stored entry.

    A large one stays away, and so does one whose older versions have to come before it.

    Raises:
        SourceSilent, Rs3gwError: As in `seek`.
    """
    job = _imports.get().get(bucket.name)
    has_versions = job is None or Options.from_json(job.options).has_versions
    if has_versions or entry.size_bytes > WHOLE_BYTES_MAX:
        return entry
    with suppress(KeyClaimed):
        return seek(bucket, entry.key, is_stored=True) or entry
    # The import or another request is storing it now; its bytes can be passed through meanwhile.
    return selectors.find_version(bucket, entry.key) or entry


def is_away(entry: Entry) -> bool:
    """Return whether an object is known from its source only."""
    return entry.row_id is None and bool(entry.headers.imported)


def open_away(bucket: Bucket, entry: Entry, start: int, length: int) -> Iterator[bytes]:
    """Return a range of an object at the source, once its first bytes have arrived.

    Raises:
        SourceSilent: The source does not answer, or has another object by now.
    """
    job = _imports.get().get(bucket.name)
    if job is None:
        raise SourceSilent
    with _asking(job) as source:
        head = source.head(entry.key, entry.headers.imported.get("version", ""))
        if head is None or head.listed.mark != entry.headers.imported:
            raise SourceSilent
        chunks = source.read(head.listed, start, length)
        first = next(chunks, b"")
    return _chain(first, chunks)


def _chain(first: bytes, rest: Iterator[bytes]) -> Iterator[bytes]:
    yield first
    yield from rest


@contextmanager
def _asking(job: CopyJob) -> Iterator["Source"]:
    """Connect to the source of an import; whatever fails there counts as no answer."""
    link = links.of_region(job.region)
    region = ReplicationRegion.objects.filter(name=job.region).first()
    if region is None or links.permission(link) is Permission.WAIT:
        raise SourceSilent
    if not _fetches.acquire(timeout=WAIT_SECONDS_MAX):
        raise SourceSilent
    # The client library is large: only nodes that import load it.
    from replication.regions.importing.source import connect

    outcome, reason = Outcome.OK, ""
    try:
        yield connect(region, Options.from_json(job.options).source)
    except PeerError as error:
        found = links.outcome_of(error)
        # One object that may not be read does not mean that the source is down.
        if found is not None and found is not Outcome.CONFIG_ERROR:
            outcome, reason = found, error.message
        raise SourceSilent from None
    except EventRefused:
        raise SourceSilent from None
    finally:
        links.record(link, outcome, reason)
        _fetches.release()


def _away(bucket: Bucket, found: Found) -> Entry:
    return Entry(
        bucket_id=bucket.pk,
        key=found.listed.key,
        version_id=found.listed.version_id or NULL_VERSION,
        actor=0,
        seq=0,
        hlc=0,
        etag=found.listed.tag,
        size_bytes=found.listed.size_bytes,
        headers=with_bucket_defaults(bucket, found.headers),
        last_modified=clock.from_ms(found.listed.modified_ms),
        origin_region=settings.RS3GW_REGION,
    )
