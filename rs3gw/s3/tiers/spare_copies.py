"""Deletes the copies at endpoints that no node needs, and counts the rest."""

from collections.abc import Callable, Collection, Iterator, Mapping
from datetime import timedelta
from itertools import islice

from django.conf import settings
from django.db.models import F
from django.db.models.functions import Greatest

from replication.models import StorageClass, UnusedCopy
from rs3gw.bodies import tiered_bodies
from rs3gw.common import clock
from rs3gw.s3.models import ClassCheck
from rs3gw.s3.tiers import body_notes, class_reports, moved_versions, unknown_copies
from rs3gw.s3.tiers.classes import open_store
from rs3gw.s3.tiers.core.copies import Copy, CopyUsage, may_delete
from rs3gw.s3.tiers.job_run import JobRun
from rs3gw.storage import commit, short_transactions

BATCH_COPIES = 500


def check_listings(run: JobRun) -> bool:
    """Continue the listing of each class, for spare copies that no note names."""
    return _for_each_class(run, _check_listing)


def delete_noted(run: JobRun) -> bool:
    for uid in () if run.is_acting else run.tiers:
        body_notes.keep_newest(uid, body_notes.SPARE_NOTES_MAX)
    return _for_each_class(run, _delete_noted)


def _for_each_class(run: JobRun, work: Callable[[JobRun, StorageClass, int], bool]) -> bool:
    at_uid, progress = run.position or ("", 0)
    for uid, tier in sorted(run.tiers.items()):
        if run.is_acting and uid >= at_uid:
            with run.report_errors(tier, tier.name):
                if not work(run, tier, progress if uid == at_uid else 0):
                    return False
    return True


def _check_listing(run: JobRun, tier: StorageClass, done: int) -> bool:
    store, check = open_store(tier), ClassCheck.objects.get_or_create(place=tier.uid)[0]
    while tier.brings_back or done < settings.RS3GW_CLASS_CHECK_OBJECTS:
        counted_bytes = check.size_bytes if check.position else 0
        page, check.position = store.page(after=check.position)
        body_notes.add(tier.uid, _bodies_in_doubt(tier, page))
        check.size_bytes = None if counted_bytes is None else counted_bytes + sum(page.values())
        check.save()
        if not check.position:
            if check.size_bytes is not None:
                StorageClass.objects.filter(uid=tier.uid).update(stored_bytes=check.size_bytes)
            break
        if not run.advance([tier.uid, done := done + max(1, len(page))]):
            return False
    StorageClass.objects.filter(uid=tier.uid).update(counted_ms=clock.now_ms())
    body_notes.add(tier.uid, unknown_copies.released_bodies(tier))
    store.abort_old_uploads()
    return True


def count_if_listed(tier: StorageClass, copy: Copy, added_bytes: int) -> None:
    """Correct the running count for a copy that was added or deleted behind the listing."""
    passed = ClassCheck.objects.filter(place=tier.uid, position__gte=f"{tier.folder}{copy}")
    passed.update(size_bytes=F("size_bytes") + added_bytes)


def _bodies_in_doubt(tier: StorageClass, found: Collection[Copy]) -> list[str]:
    """Return the hashes of the copies that no mark names, unless they wait for a person."""
    unmarked = [copy for copy in found if not moved_versions.is_current_copy(tier.uid, copy)]
    releases = unknown_copies.releases(tier, unmarked)
    return [copy.sha256 for copy in unmarked if releases.get(str(copy), True)]


def _delete_noted(run: JobRun, tier: StorageClass, after: int) -> bool:
    store = open_store(tier)
    for notes in body_notes.pages(tier.uid, after):
        found, unfinished = _unmarked_copies(run, tier, notes.values()), set[str]()
        while batch := dict(islice(found, BATCH_COPIES)):
            unused = _unused_copies(run, tier, batch)
            if unused is None:
                return True
            for copy in unused:
                if not run.turn.is_halted() and _has_replacement(run, copy, tier.uid):
                    store.delete(copy)
                    _record_delete(tier, copy, batch.pop(copy))
            unfinished.update(_bodies_in_doubt(tier, batch))
        if run.turn.is_halted():
            return False
        body_notes.finish(notes, unfinished)
        if not run.advance([tier.uid, max(notes)]):
            return False
    return True


def _unmarked_copies(
    run: JobRun, tier: StorageClass, names: Collection[str]
) -> Iterator[tuple[Copy, int]]:
    """List the copies of some bodies; yield those that no mark names, with their sizes."""
    store, waiting = open_store(tier), UnusedCopy.objects.filter(storage_class=tier)
    for sha256 in filter(None, dict.fromkeys(names)):
        after = ""
        while not run.turn.is_halted():
            page, after = store.page(after=after, sha256=sha256)
            marked = {copy for copy in page if moved_versions.is_current_copy(tier.uid, copy)}
            # A replica that was removed may have been sent again.
            short_transactions.delete_in_batches(waiting.filter(name__in=list(map(str, marked))))
            yield from (one for one in page.items() if one[0] not in marked)
            if not after:
                break


def _record_delete(tier: StorageClass, copy: Copy, size_bytes: int) -> None:
    def forget() -> None:
        UnusedCopy.objects.filter(storage_class=tier, name=str(copy)).delete()
        unknown_copies.forget(tier.uid, copy)
        left_bytes = Greatest(F("stored_bytes") - size_bytes, 0)
        StorageClass.objects.filter(uid=tier.uid).update(stored_bytes=left_bytes)
        count_if_listed(tier, copy, -size_bytes)

    commit.run(forget)


def _has_replacement(run: JobRun, old: Copy, uid: str) -> bool:
    """If a moved version has the same bytes, check and repair its copy before `old` goes.

    Reads use any copy of a body, so `old` may be the last good one unnoticed.
    """
    dot = tiered_bodies.find_tiered_version(old.sha256)
    if dot is None:
        return True
    entry, mark = moved_versions.find_live_version(*dot), tiered_bodies.tier_mark(*dot)
    copy, tier = Copy(old.sha256, *dot, mark.move), run.tiers.get(mark.uid)
    if entry is None or tier is None or tier.uid in run.failed or (copy, tier.uid) == (old, uid):
        return False
    if copy not in run.checked:
        with run.report_errors(tier, entry.key):
            # The copy of a version that has moved on was checked when it was written.
            reads = dot != (old.actor, old.seq)
            run.repair_copy(tier, copy, dict(entry.bodies())[copy.sha256], reads=reads)
            run.checked.add(copy)
    return copy in run.checked


def _unused_copies(run: JobRun, tier: StorageClass, page: Mapping[Copy, int]) -> list[Copy] | None:
    """Return the copies that no node needs now, and none needed a grace period ago.

    That covers requests in flight, such as a download of a concurrently deleted object.
    None means that a node does not answer.
    """
    names = [
        str(copy)
        for copy, use in class_reports.local_copy_states(tier, page).items()
        if use != CopyUsage.NEEDED
    ]
    if names:
        answers = class_reports.query_nodes(tier.uid, copies=names)
        if why := answers.why_incomplete():
            run.report(tier, f"Deletes at the endpoint wait: {why}.")
            return None
        reported = [one.get("uses", {}) for one in answers.by_node.values()]
        # After a job without problems, no rule asks for the moves that are still unfinished.
        for copy in page if tier.brings_back or tier.uid not in run.problems else ():
            if all(uses.get(str(copy)) == CopyUsage.UNFINISHED for uses in reported):
                moved_versions.abandon_move(copy)
        names = [
            n for n in names if may_delete([uses.get(n, CopyUsage.NEEDED) for uses in reported])
        ]
    now, rows = clock.utcnow(), UnusedCopy.objects.filter(storage_class=tier)
    rows.filter(name__in=set(map(str, page)).difference(names)).delete()
    since = dict(rows.filter(name__in=names).values_list("name", "since"))
    UnusedCopy.objects.bulk_create(
        UnusedCopy(storage_class=tier, name=n, since=now) for n in names if n not in since
    )
    cutoff = now - timedelta(seconds=settings.RS3GW_BLOB_GRACE_SECONDS)
    return [copy for copy in page if since.get(str(copy), now) < cutoff]
