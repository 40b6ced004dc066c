"""Verifies another region's claim that a protected object version has wrong bytes here.

An import from MinIO's drives may have stored a version with wrong bytes, and replicated it here.
When the importing region finds that out, it sends a correction: an event that writes the same
version again, with the right bytes or only with a mark that the bytes are wrong.

An object lock or a bucket's history protects a version's bytes from every change by another region,
so this region does not trust the sender. It reads its own copy and the new bytes, and accepts the
correction only if its own copy does not match the version's entity tag (ETag) and the new bytes do.
A change that only marks the version as wrong needs just the first of these two proofs.
`gate.batches` calls `is_proven` for the events that arrive from other regions.

A region is a cluster of nodes, and a *paired* region is one that replicates with this region. An
`Entry` is the metadata of one object version, and a *body* is its stored bytes. Below, `old` is the
entry that is stored here, and `new` is the entry that the event would write. An import leaves its
marks, such as `WRONG_BYTES`, in the entry's `headers.imported`.
"""

from collections.abc import Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, suppress

from django.db import connection

from cluster import selectors as cluster_selectors
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, json_of
from replication.core.events import EventKind, ReplicationEvent
from replication.log import entry_conversion
from replication.regions.gate import lock_and_history_checks
from rs3gw.bodies import body_reads
from rs3gw.common import process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.releases import Level
from rs3gw.storage import selectors
from rs3gw.storage.core.checksums import gives_etag
from rs3gw.storage.core.objects import MODIFIED_MS, UNVERIFIED, Entry

# A version of up to this many bytes is compared in the thread of the request.
READ_AT_ONCE_BYTES_MAX = 2**20
# Larger versions are compared in the background. The request waits this many seconds for the
# result, and after that the sender is told to retry the event.
WAIT_SECONDS_MAX = 5.0
# The most background comparisons that are remembered, which bounds the memory of `_comparisons`.
READINGS_MAX = 1000
_comparing_threads = ThreadPoolExecutor(max_workers=2, thread_name_prefix="corrected-versions")
# The running and finished background comparisons. The key identifies the stored version and its
# correction, each by the ID of its writer (actor) and its sequence number.
_comparisons: dict[tuple[int, ...], Future[bool]] = process_state.resettable({})


#: Answers whether all nodes of the region accept the correction of a protected version.
ACCEPTS_CORRECTIONS = Endpoint(
    "GET",
    "/_cluster/corrections",
    request=EMPTY,
    answer=json_of(dict[str, bool]),
    timeout_seconds=5.0,
    scopes=("pair",),
)


@serve(ACCEPTS_CORRECTIONS)
def handle_corrections_query(_: Caller, __: None) -> dict[str, bool]:
    """Tell a paired region whether every node here runs a release that accepts corrections."""
    return {"accepts": not cluster_selectors.nodes_below(Level.V0_6_0)}


def is_proven(
    event: ReplicationEvent, arriving: Mapping[str, bytes], *, may_wait: bool
) -> bool | None:
    """Return whether an event provably corrects the wrong bytes of a protected, imported version.

    The result is False for every other event, including a change of a version that is not
    protected. It is None if there is no verdict yet, because the comparison is still running or a
    body cannot be read at the moment.

    Args:
        arriving: The bodies (objects' bytes) that came with the event's batch, by their SHA-256.
        may_wait: Whether to wait up to `WAIT_SECONDS_MAX` for the comparison of a large version.
    """
    # An imported version has `MODIFIED_MS`, the date that it had at its source.
    imported = event.payload.get("headers", {}).get("imported", {})
    if event.kind != EventKind.PUT_OBJECT or MODIFIED_MS not in imported:
        return False
    # An incarnation identifies one bucket among all that have ever had the same name.
    bucket = selectors.find_incarnation(event.bucket_incarnation)
    if not bucket:
        return False
    old = selectors.find_entry(bucket, event.key, event.version_id)
    if not old or not lock_and_history_checks.protection_reason(bucket, old):
        return False
    new = entry_conversion.entry_from_event(event, bucket)
    if lock_and_history_checks.has_same_content(old, new) or not _may_be_correction(old, new):
        return False
    try:
        if old.size_bytes <= READ_AT_ONCE_BYTES_MAX:
            return _compare(old, new, arriving)
        return _compare_in_background(old, new, arriving, WAIT_SECONDS_MAX if may_wait else 0)
    except Rs3gwError:
        # A body cannot be read now, so the next attempt reads again.
        _comparisons.pop(_comparison_key(old, new), None)
        return None


def _comparison_key(old: Entry, new: Entry) -> tuple[int, ...]:
    """Return the key of a comparison in `_comparisons`."""
    return old.actor, old.seq, new.actor, new.seq


def _compare_in_background(
    old: Entry, new: Entry, arriving: Mapping[str, bytes], wait_seconds: float
) -> bool | None:
    """Compare the old and the new bytes of a version in a thread, and wait for the result.

    A comparison that is under way is reused. The result is None if the comparison does not end
    within `wait_seconds`, or if too many others are running.
    """

    def compare(bodies: Mapping[str, bytes]) -> bool:
        # Django opens a database connection for each thread, and nothing else would close this one.
        with closing(connection):
            return _compare(old, new, bodies)

    name = _comparison_key(old, new)
    if name not in _comparisons and len(_comparisons) >= READINGS_MAX:
        for finished in [key for key, future in list(_comparisons.items()) if future.done()]:
            _comparisons.pop(finished, None)
    if name not in _comparisons and len(_comparisons) < READINGS_MAX:
        # Pass only this version's bodies, so that the thread does not keep the whole batch in
        # memory.
        own = {sha256: arriving[sha256] for sha256, _ in new.bodies() if sha256 in arriving}
        _comparisons[name] = _comparing_threads.submit(compare, own)
    # The key is missing if there was no room for another comparison.
    with suppress(KeyError, TimeoutError):
        return _comparisons[name].result(wait_seconds)
    return None


def _may_be_correction(old: Entry, new: Entry) -> bool:
    """Return whether a change could be a correction, judging by the metadata of both versions.

    The entity tag and the size must stay the same, and the stored version's entity tag must be
    expected to be the digest of its bytes.
    """
    # `headers.source` marks a copy whose bytes were changed on their way from another region.
    if (old.etag, old.size_bytes) != (new.etag, new.size_bytes) or old.headers.source:
        return False
    if old.contents() == new.contents():
        # The bytes stay, so only the mark `WRONG_BYTES` can change. That mark stops the version
        # from being served, so it must not be set by mistake. It is refused for an unverified or
        # encrypted version, whose bytes may be right although they do not match the entity tag.
        return UNVERIFIED not in old.headers.imported and not old.headers.encryption
    # The entity tag of an object that was encrypted here may be the digest of other bytes. So an
    # encrypted version qualifies only if it still has the entity tag that it had at its source.
    return not old.headers.encryption or old.headers.imported.get("etag") == old.etag


def _compare(old: Entry, new: Entry, arriving: Mapping[str, bytes]) -> bool:
    """Return whether the stored bytes contradict the entity tag and the new bytes match it.

    If the change keeps the bytes and only marks them as wrong, the first condition is enough.
    """
    if gives_etag(body_reads.stored_md5s(old), old.etag):
        return False
    if old.contents() == new.contents():
        return True
    return gives_etag(body_reads.stored_md5s(new, arriving=arriving), old.etag)
