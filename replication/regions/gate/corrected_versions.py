"""Verifies another region's claim that a protected object version has wrong bytes here.

Regions are clusters of nodes that replicate objects to each other. Another region may have imported
a version from MinIO's drives with wrong bytes, and replicated it here. When that region finds the
error, it sends a *correction*: an event that writes the same version again. The event either brings
the right bytes, or keeps the bytes and adds the mark `WRONG_BYTES`, so that they are not served.

A version is *protected* if it has an S3 Object Lock, or if its bucket keeps old versions for a set
time that has not passed. Other regions may not normally change the bytes of such a version. So
`gate.batches`, which checks incoming events, calls `is_proven` for each event. The proof uses the
version's entity tag (ETag, made from MD5s):

1. The bytes that are stored here must not match the entity tag.
2. If the event brings new bytes, these must match the entity tag.

An `Entry` is the metadata of one object version, and a *body* is the stored bytes of the version or
of one of its parts. Below, `old` is the entry that is stored here, and `new` is the entry that the
event would write. An import leaves its marks, such as `WRONG_BYTES`, in `headers.imported`.
"""

from collections.abc import Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing, suppress

from django.db import connection

from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, json_of
from replication.core.events import EventKind, ReplicationEvent
from replication.log import entry_conversion
from replication.regions.gate import lock_and_history_checks
from rs3gw.bodies import body_reads
from rs3gw.common import process_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.releases import Level, fallback_for
from rs3gw.storage import selectors
from rs3gw.storage.core.checksums import gives_etag
from rs3gw.storage.core.objects import MODIFIED_MS, UNVERIFIED, Entry

# A version of up to this many bytes is compared in the thread of the request.
READ_AT_ONCE_BYTES_MAX = 2**20
# Larger versions are compared in the background. The request waits this many seconds for the
# result, and after that the sender is told to retry the event.
WAIT_SECONDS_MAX = 5.0
# The most background comparisons that are remembered, which bounds the memory of `_comparisons`.
COMPARISONS_MAX = 1000
_comparing_threads = ThreadPoolExecutor(max_workers=2, thread_name_prefix="corrected-versions")
# The running and finished background comparisons, by `_comparison_key`. A retried event finds its
# result here, unless it reaches another process, which then compares by itself. `resettable` only
# lets tests clear the dict.
_comparisons: dict[tuple[int, ...], Future[bool]] = process_state.resettable({})


#: Answers that the region `accepts` the correction of a protected version.
#: By: regions of 0.6.0
ACCEPTS_CORRECTIONS = Endpoint(
    "GET",
    "/_cluster/corrections",
    request=EMPTY,
    answer=json_of(dict[str, bool]),
    timeout_seconds=5.0,
    scopes=("pair",),  # Only paired regions may call the endpoint.
)


@fallback_for(Level.V0_6_0)
@serve(ACCEPTS_CORRECTIONS)
def handle_corrections_query(_: Caller, __: None) -> dict[str, bool]:
    """Answer a region of 0.6.0, whose check of a takeover stays open until it gets this answer."""
    return {"accepts": True}


def is_proven(
    event: ReplicationEvent, arriving: Mapping[str, bytes], *, may_wait: bool
) -> bool | None:
    """Return whether an event provably corrects the wrong bytes of a protected, imported version.

    There are three results:

    - True: the event may replace the version despite its protection.
    - False: the event gets no such exception, and goes on to the usual checks. So False is no
      refusal. It is also the result for ordinary events, and for versions that are not protected.
    - None: there is no verdict yet, because the comparison has not ended or a body cannot be read
      at the moment. The event is not applied, and its sender is told to retry it.

    Args:
        arriving: The bodies (objects' bytes) that came with the event's batch, by their SHA-256.
        may_wait: Whether to wait up to `WAIT_SECONDS_MAX` for the comparison of a large version.
    """
    # An imported version has `MODIFIED_MS`, the date that it had at the import's source.
    imported = event.payload.get("headers", {}).get("imported", {})
    if event.kind != EventKind.PUT_OBJECT or MODIFIED_MS not in imported:
        return False
    # An incarnation identifies one bucket among all that have ever had the same name.
    bucket = selectors.find_incarnation(event.bucket_incarnation)
    if not bucket:
        return False
    old = selectors.find_entry(bucket, event.key, event.version_id)
    if not old:
        return False
    is_protected = bool(lock_and_history_checks.protection_reason(bucket, old))
    if not is_protected:
        return False
    new = entry_conversion.entry_from_event(event, bucket)
    # Adding the mark `WRONG_BYTES` counts as a change, because readers then lose the bytes.
    is_unchanged_for_readers = lock_and_history_checks.has_same_content(old, new)
    if is_unchanged_for_readers or not _may_be_correction(old, new):
        return False
    try:
        if old.size_bytes <= READ_AT_ONCE_BYTES_MAX:
            return _compare(old, new, arriving)
        return _compare_in_background(old, new, arriving, WAIT_SECONDS_MAX if may_wait else 0)
    except Rs3gwError:
        # A body cannot be read now. Forget the failed comparison, so that a retry reads again.
        _comparisons.pop(_comparison_key(old, new), None)
        return None


def _comparison_key(old: Entry, new: Entry) -> tuple[int, ...]:
    """Return the key in `_comparisons` for a stored version and its correction.

    A write is identified by the ID of its writer (`actor`) and that writer's sequence number.
    """
    return old.actor, old.seq, new.actor, new.seq


def _compare_in_background(
    old: Entry, new: Entry, arriving: Mapping[str, bytes], wait_seconds: float
) -> bool | None:
    """Compare the old and the new bytes of a version in a thread, and wait for the result.

    A comparison that is under way or finished is reused. The result is None if the comparison does
    not end within `wait_seconds`, or if too many others are running.
    """

    def compare(bodies: Mapping[str, bytes]) -> bool:
        # Django opens a database connection for each thread, and nothing else would close this one.
        with closing(connection):
            return _compare(old, new, bodies)

    key = _comparison_key(old, new)
    if key not in _comparisons and len(_comparisons) >= COMPARISONS_MAX:
        _forget_finished_comparisons()
    if key not in _comparisons and len(_comparisons) < COMPARISONS_MAX:
        # Pass only this version's bodies, so that the thread does not keep the whole batch in
        # memory.
        new_bodies = {
            sha256: arriving[sha256] for sha256, _size in new.bodies() if sha256 in arriving
        }
        _comparisons[key] = _comparing_threads.submit(compare, new_bodies)
    # The key is missing if there was no room for another comparison.
    with suppress(KeyError, TimeoutError):
        return _comparisons[key].result(wait_seconds)
    return None


def _forget_finished_comparisons() -> None:
    """Make room in `_comparisons`, which other threads may change at the same time."""
    finished_keys = [key for key, future in list(_comparisons.items()) if future.done()]
    for key in finished_keys:
        _comparisons.pop(key, None)


def _has_same_bodies(old: Entry, new: Entry) -> bool:
    """Return whether two entries name the same bodies, by SHA-256 and size, whatever the marks."""
    return old.contents() == new.contents()


def _may_be_correction(old: Entry, new: Entry) -> bool:
    """Return whether a change could be a correction, judging by the metadata of both versions.

    The entity tag and the size must stay the same. The stored version must also be of a kind whose
    right bytes match its entity tag, because otherwise a mismatch proves nothing.
    """
    if (old.etag, old.size_bytes) != (new.etag, new.size_bytes):
        return False
    # `headers.source` is set if a replication rule has transformed the bytes on their way here.
    if old.headers.source:
        return False
    if _has_same_bodies(old, new):
        # The event only marks the bytes as wrong, so the mismatch is the whole proof. Right bytes
        # can mismatch too if the version is encrypted, or if it is `UNVERIFIED` (the import's
        # source had recorded nothing to verify it by).
        return UNVERIFIED not in old.headers.imported and not old.headers.encryption
    # The event brings new bytes, which `_compare` will check against the entity tag as well. With
    # that second proof, an encrypted version qualifies too, if it still has the entity tag from the
    # import's source. Any other entity tag of an encrypted version might not be made from MD5s.
    return not old.headers.encryption or old.headers.imported.get("etag") == old.etag


def _compare(old: Entry, new: Entry, arriving: Mapping[str, bytes]) -> bool:
    """Return whether the stored bytes contradict the entity tag and the new bytes match it.

    If the change keeps the bytes and only marks them as wrong, the first condition is enough.
    """
    are_old_bytes_right = gives_etag(body_reads.stored_md5s(old), old.etag)
    if are_old_bytes_right:
        return False
    if _has_same_bodies(old, new):
        return True
    # Each new body is read from `arriving` if it is there, and otherwise from this region's disks.
    new_md5s = body_reads.stored_md5s(new, arriving=arriving)
    return gives_etag(new_md5s, old.etag)
