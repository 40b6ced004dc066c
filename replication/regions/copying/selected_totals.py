"""Counts what the first copy of a rule with a filter will send, so that its progress is right."""

from collections.abc import Iterable, Sequence

from django.db.models import Count, Sum

from replication.core.filters import ReplicationFilter
from replication.log.senders import Original
from replication.models import CopyJob, CopyKind
from replication.regions.copying import local_versions
from replication.regions.copying.local_versions import Selection
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import ObjectState, ObjectVersion

PAGE_ROWS = 1000
# The rest of a larger bucket is estimated from so many versions.
VERSIONS_READ_MAX = 10_000
_NEWEST = 2**62
_LAST_CHARACTER = "\U0010ffff"


def counts_only_selected(job: CopyJob, selection: Selection) -> bool:
    """Return whether a job's progress leaves out the versions that its rule does not select."""
    ranked = selection.ranked
    is_narrow = len(ranked) > 1 or ranked[0].filter != ReplicationFilter() or ranked[0].since_hlc
    return (
        job.kind == CopyKind.BACKFILL and bool(job.rule and is_narrow) and not ranked[0].is_mirror
    )


def selected(entries: Sequence[Entry], expected: Iterable[Original]) -> list[Entry]:
    """Return the versions among the entries for which a rule sends an event."""
    dots = {(one.item.actor, one.item.seq) for one in expected}
    written = ((entry, entry.as_written()) for entry in entries if not entry.is_tombstone)
    return [entry for entry, first in written if (first.actor, first.seq) in dots]


def count(selection: Selection) -> tuple[int, int]:
    """Return the number and the bytes of the versions that the rule of a selection sends."""
    rule = next(one for one in selection.ranked if one.name == selection.only_rule)
    prefix = rule.filter.fixed_prefix()
    until = prefix and prefix + _LAST_CHARACTER
    rows = ObjectVersion.objects.filter(bucket=selection.bucket)
    before = rows.filter(key__lt=prefix).order_by("-key").values_list("key", flat=True)
    after, read, chosen = before.first() or "", list[int](), list[int]()
    for _ in range(VERSIONS_READ_MAX // PAGE_ROWS):
        page = local_versions.read_page(selection.bucket.pk, after, PAGE_ROWS, until=until)
        events = local_versions.selected_source_events(selection, page, _NEWEST)
        read += [one.size_bytes for one in page.entries if not one.is_tombstone]
        chosen += [one.size_bytes for one in selected(page.entries, events)]
        if not (after := page.until):
            return len(chosen), sum(chosen)
    rest = rows.filter(key__gt=after).exclude(state=ObjectState.TOMBSTONE)
    sums = (rest.filter(key__lte=until) if until else rest).aggregate(
        versions=Count("pk"), size=Sum("size_bytes", default=0)
    )
    return (
        len(chosen) + sums["versions"] * len(chosen) // max(1, len(read)),
        sum(chosen) + int(sums["size"]) * sum(chosen) // max(1, sum(read)),
    )
