"""Compares keys of a bucket with their copies in another region, and sends the missing objects.

It compares a few hundred keys at a time by one checksum. Missing versions are sent with their
original dot, clock and context, as a lane would send them.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass, field, replace
from functools import partial

from cluster import selectors as cluster_selectors
from replication.core import failure_causes
from replication.core.events import REFILLS, EventKind
from replication.core.index_digest import Cause, Difference
from replication.jobs.turns import Turn
from replication.log import bucket_state
from replication.log.bucket_state import SHARD_MASK
from replication.log.senders import Original, OutgoingEvent, Sender
from replication.log.sending.batches_in_flight import client_for_overlap
from replication.log.status.selectors import frontiers
from replication.models import (
    CopyJob,
    CopyKind,
    RegionKind,
    ReplicationRegion,
)
from replication.models.jobs import SAMPLE_MAX
from replication.regions.agreed import lost_changes, mirror_terms
from replication.regions.copying import (
    copy_removal,
    forgotten_deletes,
    local_versions,
    receipt_tally,
    remote_index,
    resending,
    selected_totals,
    unsendable_gaps,
)
from replication.regions.copying.job_sender import send_events
from replication.regions.copying.local_versions import NEWEST, Dot, Selection
from replication.regions.copying.pages_ahead import PageQuestion, PagesAhead
from replication.regions.core.copy_comparison import (
    ADVICE,
    RULE_PAUSED,
    UNREADABLE_THERE,
    ComparisonResponse,
    KeyRange,
    find_differences,
    unknown_writes,
)
from replication.repair import absent_changes
from rs3gw.common import clock
from rs3gw.storage import unseen_writes
from rs3gw.storage.models import ObjectState, ObjectVersion

PAGE_ROWS = 500
SENT_PAGES_MAX = 8
SENT_BYTES_MIN = 128 * 2**20
RECHECK_DELAY_SECONDS = 1.0
# The events that transforms change.
_RESHAPED_KINDS = (EventKind.PUT_OBJECT, EventKind.PUT_OBJECT_TAGGING)
EMPTY_SOURCE_ERROR = (
    "{bucket} is empty here and has {count} objects in {region}. Nothing was deleted there: "
    "this node may have lost its index. Delete the objects there if they are not needed."
)


@dataclass(frozen=True, slots=True)
class _PageComparison:
    page: local_versions.Page
    expected: Sequence[Original]
    answer: ComparisonResponse
    differences: Sequence[Difference]

    @property
    def until(self) -> str:
        """The last key that was compared; "" at the end of the bucket."""
        return self.answer.until or self.page.until

    def followed_by(self, other: _PageComparison) -> _PageComparison:
        page = replace(
            other.page,
            entries=[*self.page.entries, *other.page.entries],
            changes={**self.page.changes, **other.page.changes},
        )
        expected = [*self.expected, *other.expected]
        return _PageComparison(
            page, expected, other.answer, [*self.differences, *other.differences]
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class PageResult:
    """What a job has found and done in some keys.

    Attributes:
        until: The last of them; "" at the end of the selection.
        unsettled: Those that differed, or have changes that may be in transit.
        wanted_there: Their versions that rules send.
        unnamed, retained_until_ms: As in `ComparisonResponse`.
    """

    until: str = ""
    objects: int = 0
    size_bytes: int = 0
    repaired: int = 0
    left: int = 0
    unsettled: Set[str] = frozenset()
    wanted_there: Set[Dot] = frozenset()
    unnamed: int = 0
    retained_until_ms: Mapping[str, int] = field(default_factory=dict)


def pages(
    turn: Turn[CopyJob], sender: Sender, selection: Selection, after: str = ""
) -> Iterator[PageResult]:
    """Compare and repair the selected keys after one, page by page; raises `PeerError`."""
    job = turn.job
    ahead = PagesAhead(job.region, sender, partial(_read_question, job, selection))
    while True:
        page = _compare_next_page(turn, sender, selection, ahead, after)
        job.repaired += page.repaired
        job.left += page.left
        yield page
        if not (after := page.until):
            return


def targets_s3_endpoint(job: CopyJob) -> bool:
    return ReplicationRegion.objects.filter(name=job.region, kind=RegionKind.S3).exists()


def _compare_next_page(
    turn: Turn[CopyJob], sender: Sender, selection: Selection, pages: PagesAhead, after: str
) -> PageResult:
    job = turn.job
    if reason := resending.bucket_refusal_reason(selection.ranked[0]):
        # The job is started again for this bucket when the refusal ends.
        job.note_difference(Cause.REFUSED, selection.bucket.name, "")
        receipt_tally.note_differing(job, 1)
        turn.set_error(f"{selection.bucket.name} was passed over. {reason}")
        return PageResult(left=1, unsettled=set(selection.keys))
    settled_hlc = unsendable_gaps.settled_hlc()
    result = first = _compare_page(job, selection, pages, after)
    if job.kind != CopyKind.VERIFY and client_for_overlap(sender):
        while _is_too_little_to_send(result) and turn.should_continue():
            result = result.followed_by(_compare_page(job, selection, pages, result.until))
    if result.differences and job.kind == CopyKind.VERIFY:
        # A difference that a second comparison does not find was only a change in transit.
        clock.sleep(RECHECK_DELAY_SECONDS)
        again = _compare_page(job, selection, pages, after)
        lasting = [one for one in again.differences if one in result.differences]
        result = replace(again, differences=lasting)
    if not job.is_dry_run:
        result = _without_forgotten_deletes(sender, selection, result)
    repaired, failed = (0, {}) if job.is_dry_run else _repair(turn, sender, selection, result)
    if _is_for_failover(job) or job.options.get("mirror"):
        lasting = [one for one in result.differences if not _is_kept_by_lock(one, failed)]
        result = replace(result, differences=lasting)
    done = [entry for entry in result.page.entries if not result.until or entry.key <= result.until]
    page = replace(result.page, entries=done)
    gaps = unsendable_gaps.find(job, sender, selection, page, result.expected)
    result = replace(result, differences=[*gaps, *result.differences])
    _note_differences(turn, selection, result.differences)
    _add_to_tally(job, result, repaired, failed)
    if selected_totals.counts_only_selected(job, selection):
        done = selected_totals.selected(done, result.expected)
    return PageResult(
        until=result.until,
        objects=len(done),
        size_bytes=sum(entry.size_bytes for entry in done),
        repaired=repaired,
        left=len(result.differences) - repaired,
        unsettled={one.key for one in (*first.differences, *gaps)} | page.keys_since(settled_hlc),
        wanted_there={
            (one.item.actor, one.item.seq)
            for one in result.expected
            if one.item.kind != "tombstone"
        },
        unnamed=result.answer.unnamed,
        retained_until_ms=result.answer.retained_until_ms,
    )


def _without_forgotten_deletes(
    sender: Sender, selection: Selection, result: _PageComparison
) -> _PageComparison:
    lacking = {item for one in result.differences for item in one.only_here}
    if not (gone := forgotten_deletes.repeat(sender, selection, result.page, lacking)):
        return result
    left = (
        replace(one, only_here=tuple(item for item in one.only_here if item not in gone))
        for one in result.differences
    )
    return replace(
        result,
        expected=[one for one in result.expected if one.item not in gone],
        differences=[one for one in left if one.only_here or one.only_there],
    )


def _note_differences(
    turn: Turn[CopyJob], selection: Selection, differences: Sequence[Difference]
) -> None:
    job, name = turn.job, selection.bucket.name
    for difference in differences:
        if advice := ADVICE.get(difference.cause):
            turn.set_error(advice.format(region=job.region, bucket=name, key=difference.key))
            # Repaired keys must not crowd out the ones that need a person.
            job.sample = job.sample[: SAMPLE_MAX - 1]
        job.note_difference(difference.cause, name, difference.key)


def _add_to_tally(
    job: CopyJob, result: _PageComparison, repaired: int, failed: Mapping[str, str]
) -> None:
    """Count the keys that stay different, but not those whose cause reports its own end."""
    found = [one for one in result.differences if one.cause not in (UNREADABLE_THERE, RULE_PAUSED)]
    if job.is_dry_run and job.kind != CopyKind.VERIFY and receipt_tally.is_confirmed(job):
        settled = unsendable_gaps.settled_hlc()
        recent = {one.item for one in result.expected if one.parcel.event.hlc > settled}
        found = [one for one in found if not (one.only_here and recent.issuperset(one.only_here))]
    if (count := len(found) - repaired) > 0:
        left = [
            one.key for one in found if job.is_dry_run or one.key in failed or not one.only_here
        ]
        receipt_tally.note_differing(job, max(count, len(left)), left)


def _is_too_little_to_send(result: _PageComparison) -> bool:
    """Several pages are sent together, because the line runs empty before the cursor moves."""
    entries = result.page.entries
    return (
        bool(result.differences and result.page.until and not result.answer.until)
        and len(entries) < SENT_PAGES_MAX * PAGE_ROWS
        and sum(entry.size_bytes for entry in entries) < SENT_BYTES_MIN
    )


def _is_for_failover(job: CopyJob) -> bool:
    return "failover" in job.options


def _restores_deleted_copies(job: CopyJob) -> bool:
    """Return whether a job restores a deleted copy; comparisons leave it deleted."""
    is_first_copy = job.kind == CopyKind.BACKFILL and receipt_tally.RECOUNT not in job.options
    return is_first_copy or _is_for_failover(job)


def _is_kept_by_lock(difference: Difference, failed: Mapping[str, str]) -> bool:
    """Return whether a key differs only since the copy refuses to end a lock or lose a version."""
    cause, _ = failure_causes.parse_refusal(failed.get(difference.key, ""))
    lacks_bytes = any(item.kind == "live" for item in difference.only_here)
    return cause is failure_causes.Cause.LOCKED and not lacks_bytes


def _read_question(job: CopyJob, selection: Selection, after: str) -> PageQuestion:
    # Read this before the page: what was applied by then and is not in the page was deleted.
    written = {a: seq for a, seq in frontiers().items() if a not in selection.remote}
    page = local_versions.read_page(selection.bucket.pk, after, PAGE_ROWS, keys=selection.keys)
    has_margin = job.kind == CopyKind.VERIFY and receipt_tally.is_confirmed(job)
    through = unsendable_gaps.settled_hlc() if has_margin else NEWEST
    expected = local_versions.selected_source_events(selection, page, through)
    span = KeyRange(
        after=after,
        until=page.until,
        through_hlc=through,
        has_same_keys=selection.has_same_keys,
        since_hlc=bucket_state.served_since_hlc(selection.bucket),
        refills=_restores_deleted_copies(job),
        keys=selection.keys,
    )
    destination = remote_index.destination_of(selection)
    return PageQuestion(
        written=written, page=page, expected=expected, span=span, destination=destination
    )


def _compare_page(
    job: CopyJob, selection: Selection, pages: PagesAhead, after: str
) -> _PageComparison:
    question, answer = pages.take(after)
    written, page, expected = question.written, question.page, question.expected
    # Two buckets may be copied to one: leave out the versions of the other one.
    stored = local_versions.stored_locations([(item.actor, item.seq) for item in answer.others])
    others = tuple(item for item in answer.others if (item.actor, item.seq) not in stored)
    # An object that never reached this index, or was lost from it, was not deleted.
    is_absent = absent_changes.lookup({item.actor for item in others})
    others = tuple(item for item in others if not is_absent(item.actor, item.seq))
    reformed = {(one.actor, one.seq) for one in page.entries if selection.may_have_new_form(one)}
    outdated = {
        one.item
        for one in expected
        if (one.parcel.rule and one.parcel.rule.name in selection.outdated)
        or (one.item.actor, one.item.seq) in reformed
        if one.parcel.event.kind in _RESHAPED_KINDS
        and one.item.key <= (answer.until or one.item.key)
    }
    answer = replace(answer, others=others, lacking=answer.lacking | outdated)
    known = {(entry.key, entry.version_id) for entry in page.entries}
    items = [original.item for original in expected]
    retained = local_versions.retained_frontiers(written) if answer.others else written
    times = answer.written_hlc.items()
    unseen = {item for item, at_hlc in times if unseen_writes.includes(item.actor, at_hlc)}
    # Without a record of its delete, a version may have been kept on purpose.
    unseen |= copy_removal.possibly_kept(selection, answer, known)
    differences = find_differences(items, answer, known=known, written=retained, unseen=unseen)
    if job.kind == CopyKind.VERIFY and answer.others and not targets_s3_endpoint(job):
        differences += unknown_writes(items, answer, is_known=_known_change_predicate(written))
    if differences and job.kind == CopyKind.VERIFY:
        pages.forget()
    return _PageComparison(page, expected, answer, differences)


def _known_change_predicate(written: Mapping[int, int]) -> Callable[[int, int], bool]:
    """Return a test whether a change of this region was applied here, or a member will send it."""
    members = {node.actor for node in cluster_selectors.members()}
    return lambda actor, seq: seq <= written.get(actor, 0) or actor & ~SHARD_MASK in members


def _repair(
    turn: Turn[CopyJob], sender: Sender, selection: Selection, page: _PageComparison
) -> tuple[int, Mapping[str, str]]:
    """Send missing versions and repeat missed deletes.

    Return how many keys were repaired, and the results of the refused ones.
    """
    deleted = [d for d in page.differences if d.cause == Cause.DELETED_HERE]
    lacking = {item for d in page.differences for item in d.only_here}
    parcels = [original.parcel for original in page.expected if original.item in lacking]
    if _restores_deleted_copies(turn.job) and not targets_s3_endpoint(turn.job):
        parcels = list(map(_with_refill_flag, parcels))
    failed = send_events(turn, sender, parcels)
    if turn.job.kind != CopyKind.VERIFY and not targets_s3_endpoint(turn.job):
        # No lane has sent these, and the copy has just got the bucket's present policy.
        send_events(turn, sender, list(local_versions.delete_notices(selection, page.page)))
    repaired = sum(bool(d.only_here) for d in page.differences) - len(failed)
    items = [item for difference in deleted for item in difference.only_there]
    live = ObjectVersion.objects.filter(
        bucket=selection.bucket, is_latest=True, state=ObjectState.LIVE
    )
    # A bucket that suddenly shows nothing has more likely lost its index than been emptied.
    if items and not live.exists() and not _may_empty_copy(selection):
        name, region = selection.bucket.name, turn.job.region
        turn.set_error(EMPTY_SOURCE_ERROR.format(bucket=name, count=len(items), region=region))
        return repaired, failed
    return repaired + copy_removal.resend_deletes(selection.bucket, items), failed


def _may_empty_copy(selection: Selection) -> bool:
    """A mirror's standby keeps or holds what is deleted, and nobody can delete it there."""
    rule = selection.ranked[0]
    mirror = mirror_terms.active_mirror_with(rule.region) if rule.is_mirror else None
    if mirror is None or lost_changes.is_refilling_here(mirror):
        return False
    return mirror_terms.roles(mirror).is_main


def _with_refill_flag(parcel: OutgoingEvent) -> OutgoingEvent:
    event = replace(parcel.event, payload={**parcel.event.payload, REFILLS: True})
    return replace(parcel, entry=replace(parcel.entry, event=event))
