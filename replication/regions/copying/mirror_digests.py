"""Finds the small buckets of a mirror that are equal in both regions, many with one request.

Equal digests let a comparison skip a bucket. Any other bucket is compared key by key.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterator, Sequence

from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import call
from replication.bodies.errors import TransferInterrupted
from replication.core.setting_table import SETTINGS, Standby
from replication.jobs.turns import Turn
from replication.log import registers
from replication.log.sending import event_transport
from replication.models import CopyJob, RefusedBucket, ReplicationRegion
from replication.regions.agreed import mirror_terms, receipts
from replication.regions.copying import local_versions, receipt_tally
from replication.regions.copying.local_versions import Selection
from replication.regions.copying.unsendable_gaps import BODIES
from replication.regions.region_endpoints import BUCKET_DIGESTS, BucketDigests, EqualBuckets
from replication.regions.sending import region_routes
from replication.repair.anti_entropy import member_gaps
from replication.repair.healing import unreadable_bodies
from rs3gw.common import clock, database
from rs3gw.storage.core.copy_wanted import is_removed
from rs3gw.storage.models import Bucket, ObjectVersion
from rs3gw.storage.selectors import SERVED_STATES

BUCKETS_MAX = 200
ROWS_MAX = 10_000
QUERIES_MAX = 20
BODY_CHECK_SECONDS = 5.0
BODY_CHECK_ROWS = 200
_COPIED_SETTINGS = [name for name, one in SETTINGS.items() if one.standby is not Standby.OWN]
_ATTRIBUTES = (
    "SELECT v.bucket_id, a.actor, a.seq, a.name, a.set_actor, a.set_seq "
    "FROM storage_objectversion v "
    "JOIN storage_versionattribute a ON a.actor = v.actor AND a.seq = v.seq "
    "WHERE v.bucket_id IN ({buckets}) AND a.name NOT IN ('tier', 'kept')"
)


def buckets_to_compare(turn: Turn[CopyJob], selections: Sequence[Selection]) -> Iterator[Selection]:
    """Yield the buckets of a job, except those of a mirror that are equal in both regions.

    The job of a mirror's fail-over also skips the buckets outside it, and the refused ones.

    Raises:
        PeerError: The region stopped answering.
    """
    job, is_for_mirror = turn.job, turn.job.options.get("mirror")
    mirror = mirror_terms.active_mirror_with(job.region)
    if not is_for_mirror and (mirror is None or job.bucket):
        yield from selections
        return
    refused = set(RefusedBucket.objects.filter(region=job.region).values_list("bucket", flat=True))
    for start in range(0, len(selections), BUCKETS_MAX):
        if turn.is_halted():
            raise TransferInterrupted
        page = selections[start : start + BUCKETS_MAX]
        mirrored = {
            one.bucket.name: one.bucket
            for one in page
            if mirror and mirror_terms.includes_bucket(mirror, one.bucket)
            if one.bucket.name not in refused
        }
        buckets, with_bodies = list(mirrored.values()), bool(job.options.get(BODIES))
        equal = confirm_equal_buckets(job.region, buckets, with_bodies=with_bodies)
        for one in page:
            if one.bucket.name in equal:
                job.done_objects += equal[one.bucket.name]
            elif one.bucket.name in mirrored or not is_for_mirror:
                yield one
        turn.save()


def confirm_equal_buckets(
    region: str, buckets: Sequence[Bucket], *, with_bodies: bool = False
) -> dict[str, int]:
    """Give receipts to the buckets that are equal in a region; return their numbers of versions."""
    receiver, (digests, counts) = receipts.receiver_id(region), bucket_digests(buckets)
    equal = fetch_equal_buckets(region, digests, with_bodies=with_bodies)
    receipt_tally.record_equal(region, receiver, (one for one in buckets if one.name in equal))
    return {name: counts[name] for name in equal}


def fetch_equal_buckets(
    region: str, digests: dict[str, str], *, with_bodies: bool = False
) -> set[str]:
    """Return the buckets that have these digests in a region; raises `PeerError`."""
    if not digests:
        return set()
    destination = region_routes.region_destination(ReplicationRegion.objects.get(name=region))
    client = event_transport.reachable_client(destination)
    answer = call(client, BUCKET_DIGESTS, BucketDigests(digests=digests, bodies=with_bodies))
    return set(answer["equal"]) & digests.keys()


@serve(BUCKET_DIGESTS)
def handle_digests(caller: Caller, request: BucketDigests) -> EqualBuckets:
    theirs, mirror = request["digests"], mirror_terms.active_mirror_with(caller.region)
    with reject_parse_errors():
        if len(theirs) > BUCKETS_MAX:
            raise ValueError(f"more than {BUCKETS_MAX} buckets")
        named = list(Bucket.objects.filter(name__in=list(theirs), state__in=SERVED_STATES))
    ours, _ = bucket_digests(
        [one for one in named if mirror and mirror_terms.includes_bucket(mirror, one)]
    )
    equal = [one for one in named if ours.get(one.name) == theirs[one.name]]
    if request.get("bodies"):
        deadline = clock.monotonic() + BODY_CHECK_SECONDS
        equal = [one for one in equal if _is_readable(one, deadline)]
    return {"equal": [one.name for one in equal]}


def _is_readable(bucket: Bucket, deadline: float) -> bool:
    """Also return False when the time is up: the bucket is then compared key by key."""
    after = ""
    while clock.monotonic() < deadline:
        page = local_versions.read_page(bucket.pk, after, BODY_CHECK_ROWS)
        if unreadable_bodies.find_and_queue(page.entries):
            return False
        if member_gaps.fill(bucket.name, page.entries):
            return False
        if not (after := page.until):
            return True
    return False


def bucket_digests(buckets: Sequence[Bucket]) -> tuple[dict[str, str], dict[str, int]]:
    """Return the digest and the number of versions of each small bucket, by name."""
    facts = _version_lines(sorted(bucket.pk for bucket in buckets))
    small = [bucket for bucket in buckets if bucket.pk in facts]
    if not small:
        return {}, {}
    counts = {bucket.name: len(facts[bucket.pk]) for bucket in small}
    statement = _ATTRIBUTES.format(buckets=", ".join(["%s"] * len(facts)))
    for bucket_id, *values in database.fetch_all(statement, list(facts)):
        facts[bucket_id].append(repr(values))
    ids = {str(bucket.incarnation): bucket.pk for bucket in small}
    for write in registers.settings_of(*small).current(name__in=_COPIED_SETTINGS):
        facts[ids[write.part]].append(repr([write.name, write.actor, write.seq]))
    texts = {one.name: repr((one.incarnation, sorted(facts[one.pk]))) for one in small}
    return {name: hashlib.sha256(text.encode()).hexdigest() for name, text in texts.items()}, counts


def _version_lines(bucket_ids: list[int]) -> dict[int, list[str]]:
    """Return a line for each version, by bucket; leave out the buckets that have too many."""
    complete: dict[int, list[str]] = {}
    columns = ("bucket_id", "placing", "key", "version_id", "actor", "seq", "state")
    for _ in range(QUERIES_MAX):
        versions = ObjectVersion.objects.filter(bucket_id__in=bucket_ids).order_by("bucket_id")
        rows, lines = list(versions.values_list(*columns)[:ROWS_MAX]), defaultdict(list)
        for bucket_id, placing, *values in rows:
            lines[bucket_id].append(repr([*values, is_removed(placing)]))
        if len(rows) < ROWS_MAX:
            return complete | {one: lines[one] for one in bucket_ids}
        cut_off = rows[-1][0]
        complete |= {one: lines[one] for one in bucket_ids if one < cut_off}
        bucket_ids = [one for one in bucket_ids if one > cut_off]
    return complete
