"""Compares a bucket with its copy in another region, and sends the missing objects.

The job walks buckets and keys in sorted order, so its cursor is a bucket and a key. It compares a
few hundred keys at a time by one checksum. Missing versions are sent with their original dot, clock
and context, as a lane would send them.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from django.conf import settings
from django.db.models import Count, Sum

from replication.core.digest import Cause, Difference
from replication.core.rules import by_rank
from replication.jobs.turns import Turn
from replication.log import bucket_state
from replication.log.selectors import frontiers
from replication.log.senders import Original, Sender
from replication.models import BucketReplicationConfig, CopyJob, CopyKind
from replication.regions.copying import originals, removal
from replication.regions.copying.originals import Aim
from replication.regions.copying.remote_index import RemoteIndex, index_of
from replication.regions.copying.sending import send
from replication.regions.core.copies import Answer, Span, judge, may_delete_there
from replication.regions.core.rewriting import passage_of
from rs3gw.common import clock, hlc
from rs3gw.storage import selectors
from rs3gw.storage.models import ObjectVersion

PAGE_ROWS = 500
SECOND_LOOK_SECONDS = 1.0
NEWEST = 2**62
NOTHING_LEFT = (
    "{bucket} is empty here and has {count} objects in {region}. Nothing was deleted there: "
    "this node may have lost its index. Delete the objects there if they are not needed."
)


@dataclass(frozen=True, slots=True)
class _PageComparison:
    page: originals.Page
    meant: Sequence[Original]
    answer: Answer
    differences: Sequence[Difference]

    @property
    def until(self) -> str:
        """The last key that was compared; "" at the end of the bucket."""
        return self.answer.until or self.page.until


def copy_or_compare(turn: Turn[CopyJob], sender: Sender) -> None:
    """Compare and copy until the turn ends or all keys are done.

    Raises:
        PeerError: The region stopped answering; the next turn goes on at the same key.
    """
    job = turn.job
    aims = [aim for aim in _aims(job) if aim.bucket.name >= job.cursor_bucket]
    if not job.total_objects:
        _count_all(job, aims)
    for place, aim in enumerate(aims):
        if job.cursor_bucket != aim.bucket.name:
            job.cursor_bucket, job.cursor_key = aim.bucket.name, ""
        if not job.cursor_key and not job.is_dry_run:
            send(turn, sender, originals.settings_of(aim))
        while turn.goes_on():
            job.cursor_key = _compare_next(turn, sender, aim)
            turn.save()
            if not job.cursor_key:
                break
        else:
            return
        if place + 1 < len(aims):
            job.cursor_bucket = aims[place + 1].bucket.name
    turn.finish()


def _aims(job: CopyJob) -> Iterator[Aim]:
    found = BucketReplicationConfig.objects.filter(region__name=job.region, is_enabled=True)
    ranked = by_rank(rule.to_rule() for rule in found.select_related("region"))
    remote = originals.remote_writers()
    for name in sorted({rule.bucket for rule in ranked}):
        bucket = selectors.find_bucket(name)
        if bucket is None or job.bucket not in {"", name}:
            continue
        rules = [rule for rule in ranked if rule.bucket == name]
        if job.rule in {"", *(rule.name for rule in rules)}:
            yield Aim(bucket=bucket, ranked=rules, only_rule=job.rule, remote=remote)


def _count_all(job: CopyJob, aims: Sequence[Aim]) -> None:
    held = ObjectVersion.objects.filter(bucket__in=[aim.bucket.pk for aim in aims])
    found = held.aggregate(objects=Count("pk"), size=Sum("size_bytes"))
    job.total_objects, job.total_bytes = found["objects"], int(found["size"] or 0)


def _compare_next(turn: Turn[CopyJob], sender: Sender, aim: Aim) -> str:
    """Compare and repair the next keys; return the last one, "" at the end of the bucket."""
    job, index = turn.job, index_of(sender)
    look = _compare_page(job, index, aim)
    if look.differences and job.kind == CopyKind.VERIFY:
        # A difference that is gone at the second look was only a change in transit.
        clock.sleep(SECOND_LOOK_SECONDS)
        again = _compare_page(job, index, aim)
        stayed = [found for found in again.differences if found in look.differences]
        look = replace(again, differences=stayed)
    repaired = 0 if job.is_dry_run else _repair(turn, sender, aim, look)
    for difference in look.differences:
        job.note_difference(difference.cause, aim.bucket.name, difference.key)
    job.repaired += repaired
    job.left += len(look.differences) - repaired
    done = [entry for entry in look.page.entries if not look.until or entry.key <= look.until]
    job.done_objects += len(done)
    job.done_bytes += sum(entry.size_bytes for entry in done)
    return look.until


def _compare_page(job: CopyJob, index: RemoteIndex, aim: Aim) -> _PageComparison:
    # Read this before the page: what was applied by then and is not in the page was deleted.
    written = {a: seq for a, seq in frontiers().items() if a not in aim.remote}
    page = originals.read_page(aim.bucket.pk, job.cursor_key, PAGE_ROWS)
    through = NEWEST
    if job.kind == CopyKind.VERIFY:
        through = hlc.pack(clock.now_ms() - int(settings.RS3GW_COMPARE_MARGIN_SECONDS * 1000))
    meant = originals.of_page(aim, page, through)
    span = Span(
        after=job.cursor_key,
        until=page.until,
        through_hlc=through,
        has_same_keys=aim.has_same_keys,
        since_hlc=bucket_state.served_since_hlc(aim.bucket),
    )
    passage = passage_of(aim.ranked[0], settings.RS3GW_REGION)
    incarnation = passage.incarnation(str(aim.bucket.incarnation))
    answer = index.compare(passage.other_bucket, incarnation, span, meant)
    # Two buckets may be copied to one: leave out what another bucket here holds.
    held = originals.held_dots([(item.actor, item.seq) for item in answer.others])
    others = tuple(item for item in answer.others if (item.actor, item.seq) not in held)
    answer = replace(answer, others=others)
    known = {(entry.key, entry.version_id) for entry in page.entries}
    items = [original.item for original in meant]
    differences = [
        found
        for found in judge(items, answer, known=known, written=written)
        if found.cause != Cause.DELETED_HERE
        or any(removal.is_meant(aim, item) for item in found.only_there)
    ]
    return _PageComparison(page, meant, answer, differences)


def _repair(turn: Turn[CopyJob], sender: Sender, aim: Aim, look: _PageComparison) -> int:
    """Send missing versions and repeat missed deletes; return how many keys were repaired."""
    gone = [d for d in look.differences if d.cause == Cause.DELETED_HERE]
    lacking = {item for d in look.differences for item in d.only_here}
    parcels = [original.parcel for original in look.meant if original.item in lacking]
    failed = send(turn, sender, parcels)
    repaired = len(look.differences) - len(gone) - len(failed)
    items = [item for difference in gone for item in difference.only_there]
    has_objects = not items or removal.has_objects(aim.bucket)
    if may_delete_there(live_here=int(has_objects), to_delete=len(items)):
        return repaired + removal.delete_again(aim, items)
    turn.set_error(
        NOTHING_LEFT.format(bucket=aim.bucket.name, count=len(items), region=turn.job.region)
    )
    return repaired
