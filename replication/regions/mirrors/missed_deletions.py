"""Reports deleted buckets to a mirror's other region, if the log has not brought it the notice."""

from typing import NotRequired, TypedDict

from django.conf import settings

from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import Endpoint, call, json_of
from replication.log import bucket_state
from replication.log.receiving import future_changes
from replication.log.sending import event_transport
from replication.models import ReplicationRegion
from replication.regions.agreed import lost_changes, mirror_terms, region_identity
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.gate import deleted_buckets
from replication.regions.sending import region_routes
from replication.regions.standby import held_changes, outgoing_settings
from rs3gw.common import clock, hlc
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import selectors, unseen_writes
from rs3gw.storage.models import Bucket, BucketState


class Deletions(TypedDict):
    """When each bucket was deleted, and which of its changes were known then, by name."""

    deleted_hlc: dict[str, int]
    seen: NotRequired[dict[str, dict[str, int]]]


class Copy(TypedDict):
    """A bucket of the mirror: its owner, and the writer, number and time of its creation."""

    owner: str
    actor: int
    seq: int
    hlc: NotRequired[int]


class Copies(TypedDict):
    """The buckets whose original is not known to be deleted, by name."""

    copies: dict[str, Copy]


#: Takes note of the buckets that the sender has deleted, and answers the `copies` that remain here.
DELETIONS = Endpoint(
    "POST",
    "/_cluster/mirror/deletions",
    request=json_of(Deletions),
    answer=json_of(Copies),
    timeout_seconds=30.0,
    scopes=("pair",),
)


def send(mirror: Mirror) -> None:
    """Report the other region's copies whose original was deleted here; raises `PeerError`."""
    if not _takes_writes(mirror) and not lost_changes.is_refilling_there(mirror):
        return
    destination = region_routes.region_destination(
        ReplicationRegion.objects.get(name=mirror.region)
    )
    client = event_transport.reachable_client(destination)
    copies = call(client, DELETIONS, Deletions(deleted_hlc={}))["copies"]
    if (deleted := _find_deleted(mirror, copies))["deleted_hlc"]:
        call(client, DELETIONS, deleted)


def _takes_writes(mirror: Mirror) -> bool:
    return mirror_terms.roles(mirror).takes_writes(settings.RS3GW_REGION)


def _is_reported(mirror: Mirror, deleted: Bucket) -> bool:
    """A restored region also learns of the deletions that it made itself."""
    is_refill = lost_changes.is_refilling_there(mirror)
    if is_refill and deleted_buckets.was_removed_with_original(deleted):
        return True
    return _takes_writes(mirror) and outgoing_settings.is_deletion_sent(mirror, deleted)


def _find_deleted(mirror: Mirror, copies: dict[str, Copy]) -> Deletions:
    # Read first: a bucket that is created meanwhile is neither older, nor counts as known.
    now_hlc, written = hlc.pack(clock.now_ms()), region_identity.own_frontiers()
    present = set(Bucket.objects.exclude(state=BucketState.DELETED).values_list("name", "owner"))
    ended = Bucket.objects.filter(delete_hlc__isnull=False, state=BucketState.DELETED)
    replaced = set(ended.values_list("create_actor", "create_seq"))
    deleted, seen = {}, {}
    for name, copy in copies.items():
        is_replaced = (copy["actor"], copy["seq"]) in replaced
        if ((name, copy["owner"]) in present and not is_replaced) or not mirror.covers(name):
            continue
        rows = Bucket.objects.filter(name=name, owner=copy["owner"], delete_hlc__isnull=False)
        if last := rows.order_by("delete_hlc").last():
            if _is_reported(mirror, last):
                deleted[name], seen[name] = last.delete_hlc or 0, last.delete_context
        elif _takes_writes(mirror) and _was_known(copy, written):
            # It was created here, and its row has been cleaned up.
            deleted[name] = now_hlc
    return Deletions(deleted_hlc=deleted, seen=seen)


def _was_known(copy: Copy, written: dict[int, int]) -> bool:
    """Return whether this region once had the change that created a bucket.

    `written` has the last sequence number of each writer of this region.
    """
    is_covered = 0 < copy["seq"] <= written.get(copy["actor"], 0)
    return is_covered and not unseen_writes.includes(copy["actor"], copy.get("hlc", 0))


def _newest_accepted_hlc(mirror: Mirror) -> int:
    """Return up to when the other region's deletions count; 0 if none does."""
    if mirror_terms.roles(mirror).takes_writes(mirror.region):
        return future_changes.newest_hlc()
    is_refill = lost_changes.is_refilling_here(mirror)
    return region_identity.load_own().lost_before_hlc if is_refill else 0


@serve(DELETIONS)
def handle_deletions(caller: Caller, request: Deletions) -> Copies:
    """Take note of the reported deletions, and return the remaining copies."""
    mirror = mirror_terms.active_mirror_with(caller.region)
    if mirror is None or not (newest_hlc := _newest_accepted_hlc(mirror)):
        return Copies(copies={})
    with reject_parse_errors():
        seen = {name: VectorClock.from_json(one) for name, one in request.get("seen", {}).items()}
    copies = {}
    for bucket in Bucket.objects.filter(state__in=selectors.SERVED_STATES):
        if not mirror_terms.includes_bucket(mirror, bucket):
            continue
        if 0 < (deleted_hlc := request["deleted_hlc"].get(bucket.name, 0)) <= newest_hlc:
            deleted_buckets.receive(mirror, bucket, deleted_hlc, seen=seen.get(bucket.name))
            deleted_buckets.remove_if_small(bucket)
        elif not held_changes.is_original_deleted(bucket):
            alive = [one for one in bucket_state.generations(bucket) if one.delete_hlc is None]
            first = min(alive, key=lambda one: one.create_hlc, default=bucket)
            copies[bucket.name] = Copy(
                owner=bucket.owner,
                actor=first.create_actor,
                seq=first.create_seq,
                hlc=first.create_hlc,
            )
    return Copies(copies=copies)
