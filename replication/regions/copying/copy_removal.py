"""Removes remote copies of objects that were deleted here or no longer match a rule.

A region that was down while the log and the tombstones were cleaned up still has objects that were
deleted here. This region writes each such delete again, as a new change that supersedes the remote
version, and replicates it normally.

After a rule was edited, a job walks the local bucket and withdraws each copy that the old rule sent
and no current rule sends (`event_rewriting.withdrawal_event`). A withdrawn copy can be
restored later. Versions that the other region wrote itself are kept.
"""

from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import groupby

from django.conf import settings

from replication.core.events import EventKind, ReplicationEvent
from replication.core.filters import ReplicationFilter
from replication.core.index_digest import Item
from replication.core.job_state import JobSpec
from replication.core.owed import has_copied_every_delete
from replication.core.rule_options import OnExit
from replication.core.rules import Rule, last_selection_change_hlc, sort_by_priority
from replication.jobs.controls import start
from replication.jobs.turns import Turn
from replication.log import bucket_state, entry_conversion, event_log, registers
from replication.log.senders import OutgoingEvent, Sender
from replication.log.sending.worker_wakeup import notifier
from replication.models import (
    BucketReplicationConfig,
    CopyJob,
    CopyKind,
    DeleteHold,
    HoldState,
    RegionKind,
    ReplicationRegion,
)
from replication.regions.copying import local_versions
from replication.regions.copying.job_sender import send_events
from replication.regions.copying.local_versions import (
    Page,
    Selection,
    to_outgoing_event,
)
from replication.regions.core.copy_comparison import ComparisonResponse
from replication.regions.delete_guard.delete_counts import REASON
from replication.regions.transforms.core.event_rewriting import (
    choose_former_rule,
    destination_location,
    withdrawal_event,
)
from rs3gw.common import clock, identity
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import clock_shards, key_heads, rows, selectors, short_transactions
from rs3gw.storage.core import write_causes
from rs3gw.storage.core.attribute_merging import last_tag_change_hlc
from rs3gw.storage.core.objects import NULL_VERSION, Entry, ObjectHeaders
from rs3gw.storage.models import Bucket, ObjectVersion
from rs3gw.storage.versions import write_entry

PAGE_ROWS = 500
CAUSE = "left_rule"
_EXPIRING_SETTINGS = ("lifecycle", "history")
MATCH_NOTHING = ReplicationFilter(none_of=(ReplicationFilter(),))
HELD_DELETES_ERROR = (
    "These are more deletes than the safety limit of {region} allows at once. Release the held "
    "deletes, or cancel this job."
)


def resend_deletes(bucket: Bucket, items: Sequence[Item]) -> int:
    """Delete versions again that the copy still has; return the number of their keys."""
    shards = short_transactions.run_each(items, lambda item: _write_tombstone(bucket, item))
    for shard in {shard for shard in shards if shard is not None}:
        notifier.notify(shard)
    return len({item.key for item in items})


def possibly_kept(
    selection: Selection, answer: ComparisonResponse, known: Container[tuple[str, str]]
) -> set[Item]:
    """Return the versions in a copy that are gone here, and whose delete may not have been owed.

    Nothing records any more when they were deleted, or whether they expired.

    Args:
        known: Key and version id of all local entries in the compared range.
    """
    gone = [item for item in answer.others if (item.key, item.version_id) not in known]
    settings_ever = (
        registers.settings_of(*bucket_state.generations(selection.bucket)) if gone else None
    )
    may_expire = settings_ever is not None and settings_ever.exists(name__in=_EXPIRING_SETTINGS)
    cause = write_causes.EXPIRY if may_expire else ""

    def is_owed(item: Item) -> bool:
        is_null = item.version_id == NULL_VERSION
        delete = ReplicationEvent(
            kind=EventKind.DELETE_OBJECT if is_null else EventKind.DELETE_OBJECT_VERSION,
            bucket=selection.bucket.name,
            key=item.key,
            hlc=local_versions.NEWEST,
            origin_region=settings.RS3GW_REGION,
            payload={"headers": {"cause": cause}},
        )
        parcel = selection.parcel(delete)
        rule, written_hlc = parcel.rule if parcel else None, answer.written_hlc.get(item, 0)
        return rule is not None and has_copied_every_delete(rule, delete, written_hlc=written_hlc)

    return {item for item in gone if not is_owed(item)}


def _write_tombstone(bucket: Bucket, item: Item) -> int | None:
    """Write a tombstone unless the version exists again; return the event's shard."""
    shard = clock_shards.shard_of(bucket.name, item.key)
    # This locks the key until the transaction ends.
    rows.lock_shard(shard)
    if key_heads.read_version(bucket.pk, item.key, item.version_id):
        return None
    stamp, position = rows.allocate_stamp(shard, clock.now_ms())
    entry = Entry(
        bucket_id=bucket.pk,
        key=item.key,
        version_id=item.version_id,
        is_tombstone=True,
        headers=ObjectHeaders(owner=bucket.owner),
        last_modified=clock.utcnow(),
        origin_node=identity.load().node_id,
    )
    seen = VectorClock({item.actor: item.seq})
    stored = write_entry(entry, stamp=stamp, inline=None, seen=seen)
    event = entry_conversion.event_from_entry(stored, bucket, origin_region=settings.RS3GW_REGION)
    event_log.append(event, shard=shard, position=position)
    return shard


@dataclass(frozen=True, slots=True, kw_only=True)
class _FormerCopies(Selection):
    """The copies of a bucket that `former` rules have sent.

    With `shows_newest` (an S3 endpoint), the region has a copy of each key's newest state, and
    manages older versions itself.
    """

    former: Sequence[Rule]
    shows_newest: bool


def serialize_rule(rule: Rule) -> dict[str, object]:
    """Return a rule in the form that is stored with a job."""
    names = ("name", "bucket", "region", "since_hlc", "places_since_ms")
    return {**rule.to_json(), **{name: getattr(rule, name) for name in names}}


def former_rules(job: CopyJob) -> list[Rule]:
    """Return the rules whose copies a job removes, as they were before the edit."""
    return sort_by_priority(Rule.from_json(str(value["name"]), value) for value in job.former)


def remove_copies(turn: Turn[CopyJob], sender: Sender) -> None:
    """Remove copies until the turn ends or all keys are done.

    Raises:
        PeerError: The region stopped answering; the next turn goes on at the same key.
    """
    job = turn.job
    bucket = selectors.find_bucket(job.bucket)
    if bucket is None:
        turn.finish(f"The bucket was deleted. Its remaining copies stay in {job.region}.")
        return
    copies = _removal_context(job, bucket)
    if not job.total_objects:
        job.total_objects = ObjectVersion.objects.filter(bucket=bucket).count()
    while turn.should_continue():
        if _has_held_deletes(job):
            turn.set_error(HELD_DELETES_ERROR.format(region=job.region))
            return
        page = local_versions.read_page(bucket.pk, job.cursor_key, PAGE_ROWS)
        parcels = list(_copy_removal_events(copies, page))
        failed = send_events(turn, sender, parcels)
        if any(REASON in answer for answer in failed.values()):
            # The region holds these deletes. They are sent again when an operator releases them.
            continue
        for parcel in parcels:
            job.note_difference(CAUSE, bucket.name, parcel.event.key)
        job.left += sum(parcel.event.key in failed for parcel in parcels)
        job.repaired += sum(parcel.event.key not in failed for parcel in parcels)
        job.done_objects += len(page.entries)
        job.cursor_key = page.until
        turn.save()
        if not page.until:
            turn.finish()
            _backfill_new_target(job, copies)
            return


def _has_held_deletes(job: CopyJob) -> bool:
    """Return whether deletes from this node to the job's region wait for an operator."""
    held = DeleteHold.objects.filter(is_outgoing=True, state=HoldState.HELD)
    here = identity.load().node_id
    return held.filter(node_id=here, region=job.region, bucket=job.bucket).exists()


def _backfill_new_target(job: CopyJob, copies: _FormerCopies) -> None:
    """Copy objects to their new place, if the rule's target has changed."""
    for rule in copies.ranked:
        has_moved = not all(map(rule.has_place_of, copies.former))
        if has_moved and rule.name == job.rule and rule.is_enabled:
            order = JobSpec(
                kind=CopyKind.BACKFILL, region=job.region, bucket=job.bucket, rule=rule.name
            )
            start(order, "the rule's destination has changed", restart=True)


def _removal_context(job: CopyJob, bucket: Bucket) -> _FormerCopies:
    rules = BucketReplicationConfig.in_effect.filter(region__name=job.region, bucket=job.bucket)
    region = ReplicationRegion.objects.get(name=job.region)
    return _FormerCopies(
        bucket=bucket,
        former=[replace(rule, is_enabled=True) for rule in former_rules(job)],
        ranked=sort_by_priority(rule.to_rule() for rule in rules.select_related("region")),
        shows_newest=region.kind == RegionKind.S3,
        remote=local_versions.remote_writers(),
    )


def _copy_removal_events(copies: _FormerCopies, page: Page) -> Iterator[OutgoingEvent]:
    """Yield the events that withdraw the copies of a page."""
    edited_hlc = last_selection_change_hlc(copies.former)
    for _, of_key in groupby(page.entries, lambda entry: entry.key):
        stored = [entry for entry in of_key if not entry.is_tombstone]
        # A later write was sent only if its node had not heard of the edit. So it takes no other
        # copy away, as one without a version id would.
        versions = [one for one in stored if one.hlc < edited_hlc or one.version_id != NULL_VERSION]
        earlier = [one for one in versions if one.hlc < edited_hlc]
        newest = max(earlier, key=lambda one: (one.is_latest, one.hlc), default=None)
        sent = [(entry, _former_rule_that_sent(copies, entry)) for entry in versions]
        withdrawn = [(entry, rule) for entry, rule in sent if rule is not None]
        withdraws_newest = any(entry is newest for entry, _ in withdrawn)
        if copies.shows_newest and not withdraws_newest:
            continue
        for entry, rule in withdrawn:
            hides_older = entry is newest and len(withdrawn) < len(versions)
            changes = page.changes.get((entry.actor, entry.seq), ())
            decided = last_selection_change_hlc(
                [*copies.ranked, *copies.former], last_tag_change_hlc(changes)
            )
            event = entry_conversion.event_from_entry(
                entry, copies.bucket, origin_region=copies.region_of(entry.actor)
            )
            event = withdrawal_event(event, decided, hides_older=hides_older)
            yield to_outgoing_event(event, _removal_rule(copies, rule, entry.key))


def _former_rule_that_sent(copies: _FormerCopies, entry: Entry) -> Rule | None:
    """Return the old rule that sent a version no rule sends now; None if its copy may stay."""
    event = entry_conversion.event_from_entry(
        entry, copies.bucket, origin_region=copies.region_of(entry.actor)
    )
    return choose_former_rule(copies.former, copies.ranked, event, own_region=settings.RS3GW_REGION)


def _removal_rule(copies: _FormerCopies, rule: Rule, key: str) -> Rule:
    """Return a rule that removes copies, except of objects that match a current rule."""
    place = destination_location(rule, key)
    same = [one.filter for one in copies.ranked if destination_location(one, key) == place]
    present = ReplicationFilter(any_of=tuple(same)) if same else MATCH_NOTHING
    return replace(rule, filter=present, on_exit=OnExit.REMOVE)
