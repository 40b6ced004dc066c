"""Notifies a region which of its buckets may read through; the rules are not stored there.

A new offer is sent at once, and all offers come with the report of links every minute. An offer
grants nothing: the source checks its rules at each read.

An offer lists each bucket as `NAME/OWNER`, or as `NAME` while its rule has no owner.
"""

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress

from django.db.models import F

from cluster import selectors as cluster_selectors
from cluster.errors import PeerError
from cluster.peer.serving import Caller, serve
from cluster.rpc import start_calls
from replication.core.rules import Rule
from replication.log.sending import link_breakers
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.read_through import region_requests
from replication.regions.region_endpoints import FORWARD_OFFER, OFFER, ForwardedOffer, Offer
from rs3gw.storage import commit
from rs3gw.storage.core.bucket_name_rules import check_bucket_name
from rs3gw.storage.models import Bucket

ENTRY_CHARS_MAX = 160
Offers = Sequence[tuple[str, Collection[str] | None]]


def buckets_offered_to(region: str) -> list[str]:
    """Return the buckets of a region that may read through to this one."""
    rules = BucketReplicationConfig.in_effect.filter(
        region__name=region, is_enabled=True, read_through=True
    )
    rows = rules.select_related("region")
    return sorted({_offer_entry(row.to_rule()) for row in rows})


def _offer_entry(rule: Rule) -> str:
    return f"{rule.target_bucket}/{rule.owner}" if rule.owner else rule.target_bucket


def send_offer(rule: Rule) -> None:
    """Offer a rule that is about to be saved; a region that does not answer hears of it later."""
    offer = Offer(buckets=[*buckets_offered_to(rule.region), _offer_entry(rule)])
    with suppress(PeerError):
        region_requests.call_region(rule.region, OFFER, offer)


def received_offers() -> Offers:
    """Return each region with its offer, by priority."""
    return list(ReplicationRegion.objects.values_list("name", "read_through_buckets"))


def source_regions(bucket_name: str, owner: str, offers: Offers | None = None) -> tuple[str, ...]:
    """Return the regions that a bucket here may read from, by priority."""
    if offers is None:
        offers = received_offers()
    return tuple(
        region
        for region, offer in offers
        if _offer_includes_bucket(offer or (), bucket_name, owner)
    )


def _offer_includes_bucket(offer: Collection[str], name: str, owner: str) -> bool:
    names_owner = any(entry.startswith(f"{name}/") for entry in offer)
    return (f"{name}/{owner}" if names_owner else name) in offer


def _is_valid_offer_entry(entry: object) -> bool:
    is_short = isinstance(entry, str) and len(entry) <= ENTRY_CHARS_MAX
    return is_short and not check_bucket_name(_bucket_name_of(str(entry)))


def _bucket_name_of(entry: str) -> str:
    return entry.partition("/")[0]


def save_offer(region: str, buckets: Iterable[str]) -> None:
    row = ReplicationRegion.objects.filter(name=region)
    names = set(filter(_is_valid_offer_entry, buckets))
    changed = names ^ set(row.values_list("read_through_buckets", flat=True).first() or ())

    def write() -> None:
        row.update(read_through_buckets=sorted(names))
        # S3 requests cache the sources with the settings of their bucket.
        offered = Bucket.objects.filter(name__in=set(map(_bucket_name_of, changed)))
        offered.update(settings_revision=F("settings_revision") + 1)

    if changed:
        commit.run(write)


@region_requests.serve_encrypted(OFFER)
def handle_region_offer(region: str, offer: Offer) -> None:
    save_offer(region, offer["buckets"])
    forwarded = ForwardedOffer(region=region, buckets=offer["buckets"])
    members = link_breakers.usable_members(cluster_selectors.registered_peers())
    start_calls(FORWARD_OFFER, [(node, forwarded) for node in members])


@serve(FORWARD_OFFER)
def handle_forwarded_offer(_: Caller, offer: ForwardedOffer) -> None:
    save_offer(offer["region"], offer["buckets"])
