"""Asks a paired region about the gaps in a copy that a job cannot fill.

Those are versions that no rule sends there now, and bodies that the region has lost.
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from django.conf import settings

from replication.core.index_digest import Difference, Item
from replication.core.rules import Rule
from replication.log.senders import Original, Sender
from replication.models import CopyJob, CopyKind, DeleteHold
from replication.regions.agreed import mirror_terms
from replication.regions.copying import local_versions, remote_index
from replication.regions.copying.local_versions import NEWEST, Page, Selection
from replication.regions.core.copy_comparison import (
    BUCKET_LOST_THERE,
    LOST_THERE,
    RULE_PAUSED,
    UNREADABLE_THERE,
)
from replication.regions.kept_back import bucket_past
from rs3gw.common import clock, hlc
from rs3gw.storage.core.copy_wanted import is_removed

# The option of a job that also looks for the bodies.
BODIES = "bodies"
RECHECK_DELAY_SECONDS = 1.0


def find(
    job: CopyJob, sender: Sender, selection: Selection, page: Page, expected: Sequence[Original]
) -> list[Difference]:
    """Return the keys of a page that have such gaps; raises `PeerError`."""
    if not remote_index.is_rs3gw(sender):
        return []
    paused = _paused_items(selection, page) if job.kind == CopyKind.VERIFY else set()
    foreign = dict(_unselected_items(job, selection, page))
    selected = {one.item for one in expected}
    items = sorted((paused | foreign.keys()) - selected)
    everything = [*selected, *items] if job.options.get(BODIES) else []
    with_bodies = [item for item in everything if item.kind == "live"]

    def ask() -> set[tuple[str, str]]:
        place = remote_index.destination_of(selection)
        answer = remote_index.look_up(sender, place, items, with_bodies)
        return {(item.key, UNREADABLE_THERE) for item in answer.unreadable} | {
            (item.key, RULE_PAUSED if item in paused else LOST_THERE)
            for item in answer.lacking
            if item in paused or item in answer.never_applied or not foreign[item]
        }

    found = ask()
    if found and not job.left:
        # The node that has answered may have been behind the others of its region.
        clock.sleep(RECHECK_DELAY_SECONDS)
        found &= ask()
    if not page.until and _is_bucket_lost(job, sender, selection):
        found.add(("", BUCKET_LOST_THERE))
    return [Difference(key, cause, (), ()) for key, cause in sorted(found)]


def settled_hlc() -> int:
    """Return the time after which changes may still be on their way."""
    return hlc.pack(clock.now_ms() - int(settings.RS3GW_COMPARE_MARGIN_SECONDS * 1000))


def _is_bucket_lost(job: CopyJob, sender: Sender, selection: Selection) -> bool:
    """Return whether a region has lost a bucket that it made itself, even an empty one."""
    return (
        selection.bucket.region == job.region
        and bool(_counted_through_hlc(job, selection.ranked[0]))
        and not bucket_past.original_deletions(selection.bucket)
        and not remote_index.knows_bucket(sender, remote_index.destination_of(selection))
    )


def _paused_items(selection: Selection, page: Page) -> set[Item]:
    paused = {rule.name for rule in selection.ranked if rule.is_paused}
    if not paused:
        return set()
    resumed = replace(selection, ranked=[replace(r, is_paused=False) for r in selection.ranked])
    events = local_versions.selected_source_events(resumed, page, NEWEST)
    return {one.item for one in events if one.parcel.rule and one.parcel.rule.name in paused}


def _counted_through_hlc(job: CopyJob, rule: Rule) -> int:
    """Return up to when the other region must have all that this one has; 0 if it need not."""
    mirror = mirror_terms.active_mirror_with(job.region)
    if mirror is None or not rule.is_mirror or rule.is_paused or job.rule not in ("", rule.name):
        return 0
    roles = mirror_terms.roles(mirror)
    if not roles.takes_writes(settings.RS3GW_REGION):
        return 0
    return settled_hlc() if roles.takes_writes(job.region) else NEWEST


def _unselected_items(
    job: CopyJob, selection: Selection, page: Page
) -> Iterator[tuple[Item, bool]]:
    """Yield other regions' writes in a mirror, and whether each may have outlived its delete."""
    rule = selection.ranked[0]
    through = _counted_through_hlc(job, rule)
    others = {
        actor for actor, name in selection.remote.items() if name == job.region or not rule.forwards
    }
    if not (through and others):
        return
    kept_before = max(bucket_past.original_deletions(selection.bucket), default=0)
    holds = DeleteHold.objects.filter(bucket=rule.bucket, region=job.region)
    has_holds = holds.exclude(node_id="").exists()
    for entry in page.entries:
        if is_removed(entry.placing) or entry.as_written().actor not in others:
            continue
        if selection.region_of(entry.actor) != job.region and entry.hlc < rule.since_hlc:
            continue
        is_kept = has_holds or entry.hlc < kept_before
        is_kept = is_kept or bool(entry.headers.kept or entry.headers.lock)
        if entry.hlc <= through:
            yield local_versions.item_from_entry(entry), is_kept
        for change in page.changes.get((entry.actor, entry.seq), ()):
            if change.stamp.actor in others and change.stamp.hlc <= through:
                yield local_versions.item_from_attribute(entry, change), is_kept
