"""Deletes the versions that a restore has brought back, and whose tombstones a mirror has dropped.

During its refill, a region compares what it has kept with the mirror's other region. A version
that is missing there was deleted, if that region once had it and has lost nothing itself.
"""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from hashlib import blake2b

from django.conf import settings

from cluster import conf
from cluster.errors import PeerError
from cluster.rpc import call
from replication.core.events import ReplicationEvent
from replication.core.index_digest import Item
from replication.log import entry_conversion
from replication.log.bucket_state import SHARD_MASK
from replication.log.core.applied_sequences import AppliedRanges
from replication.log.core.batch_encoding import Batch
from replication.log.core.batch_results import DELIVERED_CODES
from replication.log.receiving import applier
from replication.log.senders import Sender
from replication.log.sending.event_transport import PeerSender
from replication.regions.agreed import lost_changes, mirror_terms, receipts, region_identity
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.copying import local_versions, remote_index
from replication.regions.copying.local_versions import Page, Selection
from replication.regions.core.receipt_values import Receipt
from replication.regions.delete_guard import delete_counts
from replication.regions.read_through import region_requests
from replication.regions.region_endpoints import STATEMENT, StatementQuery
from replication.repair import catch_up
from rs3gw.common import clock, hlc, identity
from rs3gw.storage.core.objects import Entry, ObjectHeaders
from rs3gw.storage.core.siblings import Stamp


def repeat(
    sender: Sender, selection: Selection, page: Page, lacking: Collection[Item]
) -> set[Item]:
    """Delete the versions that the other region lacks because it has deleted them; return those.

    Raises:
        PeerError: The other region does not answer.
    """
    rule = selection.ranked[0]
    mirror = mirror_terms.active_mirror_with(rule.region) if rule.is_mirror and lacking else None
    if mirror is None or not lost_changes.is_refilling_here(mirror):
        return set()
    receipt, receiver = receipts.read(rule.name), receipts.receiver_id(rule.region)
    if receipt.basis != receipts.basis_of(rule, selection.bucket.incarnation, receiver):
        return set()
    kept = {
        item: entry
        for entry in page.entries
        if (item := local_versions.item_from_entry(entry)) in lacking
        if _was_restored(entry, selection) and not receipt.may_lack(entry.key)
    }
    gone = _gone_there(sender, selection, kept, receipt) if kept else []
    deleted = _delete(mirror, selection, [kept[item] for item in gone])
    return {item for item in lacking if (item.actor, item.seq) in deleted}


def _was_restored(entry: Entry, selection: Selection) -> bool:
    own = region_identity.load_own()
    return (
        not (entry.is_tombstone or entry.is_stand_in or entry.actor in selection.remote)
        and entry.hlc < own.lost_before_hlc
        and not own.has_lost(Stamp(entry.actor, entry.seq, entry.hlc))
    )


def _gone_there(
    sender: Sender, selection: Selection, kept: Mapping[Item, Entry], receipt: Receipt
) -> list[Item]:
    """Return the versions that the other region has had, and that none of its nodes has now."""
    region, client = selection.ranked[0].region, remote_index.peer_of(sender).client
    statement = call(client, STATEMENT, StatementQuery(buckets=[]))
    if statement["identity"] != region_identity.of(region):
        # That region was restored too, so an absence there proves no delete.
        return []
    applied = catch_up.applied_ranges_of(client)
    own = region_identity.load_own().kept
    # If it has a change that this region has lost, it is no older than the receipt.
    is_later = any(
        max([ranges.frontier, *(high for _, high in ranges.islands)]) > own[str(actor)]
        for actor, ranges in applied.items()
        if str(actor) in own
    )
    had = [
        item
        for item, entry in kept.items()
        if applied.get(item.actor, AppliedRanges()).contains(item.seq)
        or (is_later and hlc.physical_ms(entry.hlc) < receipt.at_ms)
    ]
    # Asked again: one of them may have arrived since the comparison.
    place = remote_index.destination_of(selection)
    gone = remote_index.look_up(sender, place, had, ()).lacking
    for other in region_requests.region_peer_group(region).clients:
        if gone and other.address != client.address:
            with suppress(PeerError):
                gone = remote_index.look_up(PeerSender(other), place, sorted(gone), ()).lacking
    return sorted(gone)


def _delete(mirror: Mirror, selection: Selection, gone: Sequence[Entry]) -> set[tuple[int, int]]:
    """Apply deletes as if the other region had sent them; return the dots of those not refused."""
    events = {(entry.actor, entry.seq): _delete_event(selection, entry) for entry in gone}
    limited = [event for event in events.values() if not lost_changes.is_trusted(mirror, event)]
    held = {(e.actor, e.seq) for e in delete_counts.split_held_deletes(limited, mirror.region)[1]}
    passing = tuple(event for event in events.values() if (event.actor, event.seq) not in held)
    if not passing:
        return set(events)
    node_id = identity.load().node_id
    batch = Batch(
        sender_node=node_id,
        sender_region=mirror.region,
        cluster_id=conf.cluster_id(),
        events=passing,
    )
    sender = applier.Sender(node_id=node_id, region=mirror.region)
    results = applier.apply_batch(batch, sender, is_admitted=True)
    refused = {(one.actor, one.seq) for one in results if one.code not in DELIVERED_CODES}
    return {dot for dot, event in events.items() if (event.actor, event.seq) not in refused}


def _delete_event(selection: Selection, entry: Entry) -> ReplicationEvent:
    """Return a delete that is dated right after a version, so that every later write wins.

    Its writer id is made up for this purpose, and every node derives the same one.
    """
    digest = blake2b(f"{region_identity.own()} {entry.actor}".encode(), digest_size=7).digest()
    tombstone = Entry(
        bucket_id=entry.bucket_id,
        key=entry.key,
        version_id=entry.version_id,
        actor=int.from_bytes(digest) & ~SHARD_MASK | entry.actor & SHARD_MASK,
        seq=entry.seq,
        hlc=entry.hlc + 1,
        context=entry.context.with_dot(entry.actor, entry.seq),
        is_tombstone=True,
        headers=ObjectHeaders(owner=selection.bucket.owner),
        last_modified=clock.from_ms(hlc.physical_ms(entry.hlc)),
        origin_node=identity.load().node_id,
    )
    event = entry_conversion.event_from_entry(
        tombstone, selection.bucket, origin_region=settings.RS3GW_REGION
    )
    return entry_conversion.as_copy(event)
