"""Finds the bodies that the running nodes of this region cannot read."""

from collections import defaultdict
from collections.abc import Collection, Sequence
from itertools import islice

from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, call_many, json_of
from replication.models import HealingItem, ItemKind
from rs3gw.bodies import (
    body_queue,
    body_reads,
    body_requests,
    body_search,
    copy_counts,
    indexed_sizes,
    table_answers,
)
from rs3gw.bodies.body_endpoints import HELD_BODIES, OfferedBodies
from rs3gw.bodies.core.copy_tally import Tally
from rs3gw.bodies.group_bodies import Selection
from rs3gw.common import clock, traffic_tables
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared
from rs3gw.storage.core import pieces
from rs3gw.storage.core.copy_wanted import is_removed
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs, disk_list
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.models import BodyLocation, Bucket, ObjectState, ObjectVersion, PartReference
from rs3gw.storage.selectors import SERVED_STATES

KNOWN_MAX = 200
CONFIRMED_MAX = 20
CONFIRM_SECONDS = 1.5
SAMPLE_SECONDS_MAX = 15.0
# The hashes of bodies by the ID of their bucket; None if they are too many to list.
ByBucket = dict[int, list[str]] | None
#: Answers the first bodies that this node has lost, has failed to fetch, or had on a failed disk.
MISSING_BODIES = Endpoint(
    "GET",
    "/_cluster/blobs/missing",
    request=EMPTY,
    answer=json_of(list[tuple[str, int]]),
    timeout_seconds=1.0,
)
_fetches = HealingItem.objects.filter(kind=ItemKind.FETCH).values_list(
    "sha256", "size_bytes", "attempts", "is_requested"
)
_most_tried = prepared(_fetches.order_by("-attempts", "-pk")[: KNOWN_MAX + 1])
_first_in_queue = prepared(_fetches.order_by("disk", "job", "live_copies")[: KNOWN_MAX + 1])


def find_and_queue(entries: Sequence[Entry]) -> list[Entry]:
    """Return the versions that lack a body, and queue its repair. Tables answer for most."""
    stored = [one for one in entries if not (one.headers.tier or is_removed(one.placing))]
    bodies = {body for one in stored for body in one.bodies()}
    lost = _find_lost(table_answers.perhaps_nowhere(bodies))
    return [one for one in stored if not lost.isdisjoint(one.bodies())]


def check_sample() -> None:
    """Look on the disks for a sample of all bodies; `known_by_bucket` then has the lost ones."""
    deadline = clock.monotonic() + SAMPLE_SECONDS_MAX
    sample = table_answers.sample_of_region()
    for start in range(0, len(sample), KNOWN_MAX):
        if clock.monotonic() < deadline:
            _find_lost(sample[start : start + KNOWN_MAX])


def are_all_known() -> bool:
    """Return whether the census can name every body that has no copy on a running member."""
    tally = copy_counts.tally()
    return tally.is_counted and not tally.perhaps_below(1).bodies


def is_loss_confirmed(tally: Tally) -> bool:
    """Return whether the disks agree that bodies without a counted copy cannot be read.

    The census knows only what it has read, and falls behind if a database hangs, here or at a
    member. So a few such bodies are looked for. One of them must be missing on all running members.
    """
    return _is_any_missing(Selection.of(tally, tally.below(1)), tally.live)


def _look_for_sample(selection: Selection, _live: frozenset[str]) -> bool:
    sample = [(one.sha256, one.size_bytes) for one in islice(selection.bodies(), CONFIRMED_MAX)]
    absent = [body for body in sample if not _is_here(body)]
    peers, question = (
        body_requests.reachable_peers() if absent else [],
        OfferedBodies(bodies=absent),
    )
    answers = call_many(peers, HELD_BODIES, question, timeout_seconds=CONFIRM_SECONDS).answers
    files = [name for one in answers.values() for name in (*one["present"], *one.get("pieces", ()))]
    missing = body_search.unreadable(absent, [*files, *body_search.own_pieces(absent)])
    return bool(missing) and len(answers) == len(peers)


# A member may answer the next time, which commits nothing here.
_is_any_missing = cached_while_quiet(_look_for_sample, is_lasting=bool)


def _find_lost(doubtful: Collection[Body]) -> set[Body]:
    lost = _on_no_member([body for body in doubtful if not _is_here(body)])
    for kind, has_file in ((ItemKind.FETCH, False), (ItemKind.CHECK, True)):
        found = [body for body in lost if (blobs.file_status(body[0]) is not None) is has_file]
        body_queue.request(kind, found, why="a comparison found no complete copy")
    return lost


def known_by_bucket() -> ByBucket:
    """Return the unreadable bodies that the census counts, or that any member has found."""
    replies = call_many(body_requests.reachable_peers(), MISSING_BODIES, None)
    lists = [_known_missing(), _without_counted_copy(), *replies.answers.values()]
    lost = _on_no_member(_not_here(frozenset((name, size) for one in lists for name, size in one)))
    if not lost:
        return {}
    is_cut_off = max(map(len, lists)) > KNOWN_MAX
    return None if is_cut_off else _buckets_of(frozenset(name for name, _ in lost))


@serve(MISSING_BODIES)
def handle_missing_bodies(_: Caller, __: None) -> list[Body]:
    return _known_missing()


def bucket_names() -> set[str]:
    """Return the buckets that have such bodies, or all if the bodies are too many to tell."""
    buckets = Bucket.objects.filter(state__in=SERVED_STATES)
    if (lost := known_by_bucket()) is not None:
        buckets = buckets.filter(pk__in=list(lost))
    return set(buckets.values_list("name", flat=True))


def _without_counted_copy() -> list[Body]:
    tally = copy_counts.tally()
    groups = {} if tally.unknown else tally.below(1)
    return _first_bodies(Selection.of(tally, groups)) if groups else []


@cached_while_quiet
def _first_bodies(selection: Selection) -> list[Body]:
    return [(one.sha256, one.size_bytes) for one in islice(selection.bodies(), KNOWN_MAX + 1)]


def _known_missing() -> list[Body]:
    disks = disk_list.all_disks()
    return _read_missing(tuple(one.id for one in disks if one.has_marker and not one.is_working))


@cached_while_quiet
def _read_missing(failed_disks: tuple[str, ...]) -> list[Body]:
    on_failed = BodyLocation.objects.filter(disk__in=failed_disks)
    files = on_failed.values_list("sha256", "size_bytes")[: KNOWN_MAX + 1] if failed_disks else ()
    lost = [(pieces.hash_of(name), size) for name, size in files if not pieces.is_coded(name)]
    coded = [pieces.hash_of(name) for name, _ in files if pieces.is_coded(name)]
    lost += indexed_sizes.read(coded).items()
    # Other fetches bring new or moving bodies, which have a source.
    queued = (
        (sha256, size_bytes)
        for sha256, size_bytes, attempts, is_requested in (*_most_tried(), *_first_in_queue())
        if attempts or is_requested
    )
    return sorted({*queued, *lost})


@cached_while_quiet
def _not_here(wanted: frozenset[Body]) -> list[Body]:
    # Any upload may bring one of these files back.
    traffic_tables.record_use()
    return [body for body in wanted if not _is_here(body)]


@cached_while_quiet
def _buckets_of(names: frozenset[str]) -> dict[int, list[str]]:
    # SQLite uses the partial index only if the query repeats its condition.
    whole = ObjectVersion.objects.filter(sha256__in=names, state=ObjectState.LIVE)
    parts = PartReference.objects.filter(sha256__in=names)
    pairs = {
        *whole.exclude(sha256="").order_by().values_list("bucket", "sha256").distinct(),
        *parts.order_by().values_list("version__bucket", "sha256").distinct(),
    }
    found = defaultdict(list)
    for bucket_id, name in sorted(pairs):
        found[bucket_id].append(name)
    return dict(found)


def _is_here(body: Body) -> bool:
    size_bytes = blobs.confirmed_size(body[0])
    return body_reads.has_body(body[0]) if size_bytes is None else size_bytes == body[1]


def _on_no_member(wanted: Collection[Body]) -> set[Body]:
    return body_search.search(wanted).missing if wanted else set()
