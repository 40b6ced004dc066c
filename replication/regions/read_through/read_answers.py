"""Serves another region's reads, only with objects that a `read_through` rule would send there.

The response comes from this region's own index and no further region is asked, so reads cannot
loop.
"""

from collections.abc import Callable, Iterator
from itertools import product

from django.conf import settings
from django.db.models import QuerySet

from replication.core.events import ReplicationEvent
from replication.core.rules import Rule, sort_by_priority
from replication.log import entry_conversion
from replication.log.status.owed_changes import copying_rule
from replication.models import OPEN_STATES, BucketReplicationConfig, CopyJob, CopyKind
from replication.regions.agreed import pairing_keys
from replication.regions.agreed.secrets_between_regions import seal_for_region
from replication.regions.read_through.region_requests import serve_encrypted
from replication.regions.region_endpoints import (
    READ_ENTRY,
    READ_PIECE,
    EntryAnswer,
    EntryRequest,
    PieceRequest,
)
from replication.regions.transforms.core import event_rewriting
from replication.repair import read_repair
from rs3gw.bodies import body_reads
from rs3gw.storage import selectors
from rs3gw.storage.core.objects import Entry

# Bodies are sent in pieces, so that a slow client does not occupy a thread of the cluster port.
PIECE_BYTES = 4 * 2**20


def is_being_copied(rule: Rule) -> bool:
    """Return whether a job still has to send objects of a rule that the log no longer has."""
    return (
        _copy_jobs(rule.region)
        .filter(rule__in=("", rule.name), bucket__in=("", rule.bucket))
        .exists()
    )


def being_copied_predicate(region: str) -> Callable[[str, str], bool]:
    """Return `is_being_copied` for many rules to a region; it takes a bucket and a rule's name."""
    jobs = set(_copy_jobs(region).order_by().values_list("bucket", "rule"))
    return lambda bucket, rule: not jobs.isdisjoint(product(("", bucket), ("", rule)))


def _copy_jobs(region: str) -> QuerySet[CopyJob]:
    return CopyJob.objects.filter(
        kind__in=(CopyKind.BACKFILL, CopyKind.RESYNC), state__in=OPEN_STATES, region=region
    )


@serve_encrypted(READ_ENTRY)
def handle_entry_request(region: str, question: EntryRequest) -> EntryAnswer | None:
    offered = list(_readable_versions(region, question, asks_members=True))
    if not offered:
        return None
    rule, _, event = max(offered, key=lambda one: one[1].hlc)
    event = seal_for_region(event, pairing_keys.signing_secret(region))
    bucket = selectors.find_bucket(rule.bucket)
    if bucket is None:
        return None
    return {
        "event": event.to_wire(),
        "bucket": {"owner": bucket.owner, "region": bucket.region},
        "is_being_copied": is_being_copied(rule),
    }


@serve_encrypted(READ_PIECE)
def handle_piece_request(region: str, question: PieceRequest) -> bytes:
    start, length = question["start"], question["length"]
    if start < 0 or not 0 < length <= PIECE_BYTES:
        raise ValueError("invalid range")
    for _, version, _ in _readable_versions(region, question, asks_members=False):
        if (version.actor, version.seq) == question["dot"]:
            key = bytes.fromhex(question["data_key"]) or None
            return b"".join(body_reads.open_body(version, start, length, key=key))
    return b""


def _readable_versions(
    region: str, question: EntryRequest, *, asks_members: bool
) -> Iterator[tuple[Rule, Entry, ReplicationEvent]]:
    """Yield each object that a rule would copy to the requested key, with its rule and event."""
    rows = BucketReplicationConfig.in_effect.filter(region__name=region, is_enabled=True)
    name, local = question["bucket"], settings.RS3GW_REGION
    rows = rows.filter(destination_bucket=name) | rows.filter(destination_bucket="", bucket=name)
    ranked = sort_by_priority(row.to_rule() for row in rows.select_related("region"))
    for rule in ranked:
        key = event_rewriting.source_key(question["key"], rule)
        bucket = selectors.find_bucket(rule.bucket)
        if not rule.read_through or not key or bucket is None:
            continue
        read_repair.prepare_read(bucket, key, is_behind=asks_members)
        version = selectors.find_entry(bucket, key, question["version_id"])
        if version is None:
            continue
        event = entry_conversion.event_from_entry(
            version, bucket, origin_region=version.origin_region or local
        )
        if copying_rule(ranked, event) is rule:
            yield rule, version, event_rewriting.rewrite_event(event, rule, own_region=local)
