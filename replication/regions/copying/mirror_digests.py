"""Finds the buckets of a mirror that are equal in both regions, many with one request.

A digest covers a bucket's sums and settings. Equal digests let a comparison skip the bucket.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterator, Sequence

from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import call
from replication.core.setting_table import SETTINGS, Standby
from replication.jobs.turns import Turn
from replication.log import registers
from replication.log.sending import event_transport
from replication.log.status import rule_index
from replication.models import CopyJob, RefusedBucket, ReplicationRegion
from replication.regions.agreed import mirror_terms, receipts
from replication.regions.copying import receipt_tally, sum_answers, unfinished_passes
from replication.regions.copying.local_versions import Selection
from replication.regions.copying.unsendable_gaps import BODIES
from replication.regions.region_endpoints import BUCKET_DIGESTS, BucketDigests, EqualBuckets
from replication.regions.sending import region_routes
from replication.repair.anti_entropy import index_sums
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.storage import usage
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

BUCKETS_MAX = 200
_COPIED_SETTINGS = [name for name, one in SETTINGS.items() if one.standby is not Standby.OWN]


def buckets_to_compare(
    turn: Turn[CopyJob], selections: Sequence[Selection], *, by_sums: bool
) -> Iterator[Selection]:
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
        equal = confirm_equal_buckets(
            job.region, buckets if by_sums else [], with_bodies=with_bodies
        )
        contents = usage.of_buckets(mirrored[name].pk for name in equal)
        for one in page:
            if one.bucket.name in equal:
                job.done_objects += contents[one.bucket.pk].version_count
                job.done_bytes += contents[one.bucket.pk].size_bytes
            elif one.bucket.name in mirrored or not is_for_mirror:
                yield one
        turn.save()


def confirm_equal_buckets(
    region: str, buckets: Sequence[Bucket], *, with_bodies: bool = False
) -> set[str]:
    """Give receipts to the buckets that are equal in a region; return their names."""
    # A digest does not show the form of the copies.
    rules = rule_index.rules_to_region(region).by_bucket
    buckets = [
        one for one in buckets if not any(map(receipts.is_outdated, rules.get(one.name, ())))
    ]
    receiver, digests = receipts.receiver_id(region), bucket_digests(buckets)
    equal = fetch_equal_buckets(region, digests, with_bodies=with_bodies)
    receipt_tally.record_equal(region, receiver, (one for one in buckets if one.name in equal))
    unfinished_passes.discard(region, equal)
    return equal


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
    ours = bucket_digests(
        [one for one in named if mirror and mirror_terms.includes_bucket(mirror, one)]
    )
    equal = [one for one in named if ours.get(one.name) == theirs[one.name]]
    if request.get("bodies"):
        equal = sum_answers.readable_buckets(equal)
    return {"equal": [one.name for one in equal]}


def bucket_digests(buckets: Sequence[Bucket]) -> dict[str, str]:
    """Return the digest of each bucket by its name; none while the sums are being computed."""
    if not (buckets and index_sums.update()):
        return {}
    sums, stamps = index_sums.section_sums_by_bucket([one.pk for one in buckets]), defaultdict(list)
    for write in registers.settings_of(*buckets).current(name__in=_COPIED_SETTINGS):
        stamps[write.part].append((write.name, write.actor, write.seq))
    texts = {
        one.name: repr((one.incarnation, sums[one.pk], sorted(stamps[str(one.incarnation)])))
        for one in buckets
    }
    return {name: hashlib.sha256(text.encode()).hexdigest() for name, text in texts.items()}
