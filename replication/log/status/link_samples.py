"""Samples what this node's links did each minute, for the charts.

The task runs several times a minute, so no minute is left out if one run is late. Samples of
minutes are combined into quarters of an hour, and both are deleted after some time.

Quiet minutes are not written: they extend the last sample's `quiet_until`, in memory.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from itertools import groupby
from typing import Any

from django.db.models import Max, Q
from django.db.models.functions import Coalesce, Greatest

from replication.core.link_figures import (
    MINUTE_SECONDS,
    QUARTER_SECONDS,
    AgeHistogram,
    LinkStats,
    combine_links,
    combine_spans,
)
from replication.log.status import failures, lane_counters, link_reports, rpo_targets, selectors
from replication.log.status.rpo_targets import MissedTarget
from replication.models import Lane, LinkSample, NodeSample, Span
from rs3gw.common import clock, commit_detection, process_state
from rs3gw.common.live_columns import LiveColumns
from rs3gw.common.prepared_query import prepared

RETENTION = {Span.MINUTE: timedelta(days=1), Span.QUARTER: timedelta(days=31)}
Link = tuple[str, str]
# Longer charts use quarters of an hour.
MINUTES_SECONDS_MAX = 3 * 3600
SECONDS_MAX = 31 * 86_400
LINKS_MAX = 8
QUIET_UNSTORED_MAX = timedelta(minutes=15)
_FIGURES = tuple(LinkStats.__dataclass_fields__)
Row = tuple[datetime, LinkStats]
Steps = Sequence[LinkStats | None]


# When each link was last sampled, and the bytes that it had delivered by then.
_last_totals: dict[Link, tuple[float, int]] = process_state.resettable({})
# The commit marker at which the links were last found quiet.
_quiet_marks: set[object] = process_state.resettable(set())
_LIVE = LiveColumns(NodeSample, "quiet_until", subject=["span"])
_MINUTE = timedelta(minutes=1)
_newest_sample = prepared(NodeSample.objects.filter(span=Span.MINUTE).order_by("-at")[:1])


def write_samples(now: datetime | None = None) -> bool:
    """Save a sample of this minute, or of `now`; return False if there is one already."""
    now = now or clock.utcnow()
    at = span_start(now, MINUTE_SECONDS)
    mark, last = commit_detection.quiet_marker(), _last_stored()
    last_at = (_LIVE.current(last, asks_others=False).quiet_until or last.at) if last else None
    if last_at is not None and at <= last_at and (at == last_at or _is_stored(at)):
        return False
    follows = last if last_at == at - _MINUTE else None
    # Check the members' reports separately, because they change without a database commit.
    are_members_quiet = all(one == LinkStats() for one in _member_link_stats())
    if follows is not None and mark in _quiet_marks and are_members_quiet:
        _LIVE.remember(follows, quiet_until=at)
        for link, (_, total_bytes) in _last_totals.items():
            _last_totals[link] = (clock.monotonic(), total_bytes)
    else:
        _measure(now, follows, mark)
    return True


@commit_detection.cached_while_quiet
def _last_stored() -> NodeSample | None:
    return next(iter(_newest_sample()), None)


def _is_stored(at: datetime) -> bool:
    return NodeSample.objects.filter(span=Span.MINUTE, at=at).exists()


def _measure(now: datetime, follows: NodeSample | None, mark: object | None) -> None:
    """Sample this minute; `follows` is the row that covers the minute before."""
    at, statuses = span_start(now, MINUTE_SECONDS), selectors.lanes_overview()
    _save_backlogs(statuses)
    links = _sampled_links(statuses)
    whole = combine_links([*links.values(), *_member_link_stats()])
    conflicts, late = failures.open_conflicts().count, _missed_rpo_rows(now)
    _quiet_marks.clear()
    is_quiet = whole == LinkStats() and not late
    if follows and is_quiet and (conflicts, set(links)) == (follows.conflicts, _links_of(follows)):
        _LIVE.remember(follows, quiet_until=at)
        _quiet_marks.update([] if mark is None else [mark])
        if mark is None and now - (follows.quiet_until or follows.at) > QUIET_UNSTORED_MAX:
            # The disk is in use anyway.
            _store_quiet_period()
        return
    _store_quiet_period()
    _save_sample(Span.MINUTE, at, links, whole, conflicts=conflicts, late=late)
    _roll_up(span_start(now, QUARTER_SECONDS))
    _delete_old_samples(now)


def _links_of(sample: NodeSample) -> set[Link]:
    rows = LinkSample.objects.filter(span=sample.span, at=sample.at)
    return set(rows.values_list("kind", "destination"))


def _store_quiet_period() -> None:
    last = _last_stored()
    if last is not None and (latest := _LIVE.latest(last, asks_others=False)):
        NodeSample.objects.filter(pk=last.pk).update(**latest)


def _delete_old_samples(now: datetime) -> None:
    is_needed = Q(quiet_until__gte=now - RETENTION[Span.QUARTER])
    for span, kept in RETENTION.items():
        NodeSample.objects.filter(span=span, at__lt=now - kept).exclude(is_needed).delete()
    LinkSample.objects.filter(span=Span.QUARTER, at__lt=now - RETENTION[Span.QUARTER]).delete()
    old = LinkSample.objects.filter(span=Span.MINUTE, at__lt=now - RETENTION[Span.MINUTE])
    old.exclude(at__in=NodeSample.objects.filter(is_needed).values("at")).delete()


def span_start(moment: datetime, span_seconds: int) -> datetime:
    return clock.from_ms(int(moment.timestamp()) // span_seconds * span_seconds * 1000)


def _save_backlogs(statuses: Iterable[selectors.LaneStatus]) -> None:
    changed = []
    for status in statuses:
        lane, measured = status.lane, (status.pending_bytes, status.left_out, status.waiting_since)
        if (lane.waiting_bytes, lane.left_out, lane.waiting_since) != measured:
            lane.waiting_bytes, lane.left_out, lane.waiting_since = measured
            changed.append(lane)
    Lane.objects.bulk_update(changed, ["waiting_bytes", "left_out", "waiting_since"])


def _sampled_links(statuses: Iterable[selectors.LaneStatus]) -> dict[Link, LinkStats]:
    lanes: dict[Link, list[selectors.LaneStatus]] = defaultdict(list)
    for status in statuses:
        lanes[str(status.lane.destination_kind), status.lane.destination].append(status)
    now, arrived = clock.monotonic(), lane_counters.take_age_histograms()
    before = dict(_last_totals)
    _last_totals.clear()
    figures = {}
    for link, group in lanes.items():
        total_bytes = sum(status.lane.bytes_delivered for status in group)
        _last_totals[link] = (now, total_bytes)
        then, then_bytes = before.get(link, (now, 0))
        has_rate = then < now and then_bytes <= total_bytes
        rate = (total_bytes - then_bytes) / (now - then) if has_rate else None
        figures[link] = _link_stats(group, arrived, rate)
    return figures


def _link_stats(
    lanes: list[selectors.LaneStatus], arrived: dict[int, AgeHistogram], rate: float | None
) -> LinkStats:
    ages = AgeHistogram()
    for status in lanes:
        ages.add_all(arrived.get(status.lane.pk, AgeHistogram()))
    sums = selectors.summarise_lanes(lanes)
    return LinkStats(
        p50_seconds=ages.percentile(0.5),
        p95_seconds=ages.percentile(0.95),
        oldest_seconds=sums.lag.max_seconds,
        waiting=sums.events_pending,
        waiting_bytes=sums.bytes_pending,
        rate_bytes_per_second=sums.bandwidth_bytes_per_second if rate is None else rate,
        parked=sums.events_parked,
    )


def _member_link_stats() -> list[LinkStats]:
    """Return the link statistics that the other nodes of this region have reported."""
    return [
        LinkStats(
            oldest_seconds=link.lag_seconds,
            waiting=link.waiting,
            waiting_bytes=link.waiting_bytes,
            rate_bytes_per_second=link.rate_bytes_per_second,
            parked=link.parked,
        )
        for report in link_reports.member_reports()
        for link in report.links
    ]


def _missed_rpo_rows(now: datetime) -> list[list[Any]]:
    now_ms = int(now.timestamp() * 1000)
    return [
        [rule.rule, rule.target_seconds, now_ms - int(rule.waiting_seconds * 1000)]
        for rule in rpo_targets.missed_targets()
    ]


def _save_sample(
    span: Span, at: datetime, links: dict[Link, LinkStats], whole: LinkStats, **fields: Any
) -> None:
    """Save a sample. The node's row comes last, so where it exists the sample is complete.

    `links` are this node's; `whole` covers all links of the region.
    """
    rows = [
        LinkSample(span=span, at=at, kind=kind, destination=name, **asdict(figures))
        for (kind, name), figures in links.items()
    ]
    LinkSample.objects.bulk_create(rows, ignore_conflicts=True)
    NodeSample.objects.bulk_create(
        [NodeSample(span=span, at=at, **asdict(whole), **fields)], ignore_conflicts=True
    )


def _roll_up(before: datetime) -> None:
    """Combine the minutes of each full quarter of an hour, even after a long downtime."""
    last = NodeSample.objects.filter(span=Span.QUARTER).order_by("-at").first()
    minutes = NodeSample.objects.filter(span=Span.MINUTE, at__lt=before).order_by("at")
    if last is not None:
        minutes = minutes.filter(at__gte=last.at + timedelta(seconds=QUARTER_SECONDS))
    for at, group in groupby(minutes, key=lambda row: span_start(row.at, QUARTER_SECONDS)):
        rows = list(group)
        links: dict[Link, list[LinkStats]] = defaultdict(list)
        samples = LinkSample.objects.filter(
            span=Span.MINUTE, at__gte=at, at__lt=at + timedelta(seconds=QUARTER_SECONDS)
        )
        for row in samples:
            links[row.kind, row.destination].append(row.to_figures())
        end = at + timedelta(seconds=QUARTER_SECONDS)
        quiet = [
            LinkStats()
            for row in _quiet_periods(at, end)
            for _ in _quiet_minutes(row, at, end, MINUTE_SECONDS)
        ]
        _save_sample(
            Span.QUARTER,
            at,
            {link: combine_spans(spans + quiet) for link, spans in links.items()},
            combine_spans([row.to_figures() for row in rows] + quiet),
            conflicts=max(row.conflicts for row in rows),
            late=rows[-1].late,
        )


def _quiet_periods(since: datetime, before: datetime) -> list[NodeSample]:
    """Return the samples whose quiet minutes may lie in a period, the oldest first."""
    minutes = NodeSample.objects.filter(span=Span.MINUTE)
    is_last = Q(pk__in=minutes.order_by("-at").values("pk")[:1])
    rows = list(minutes.filter(Q(quiet_until__gte=since) | is_last, at__lt=before).order_by("at"))
    rows[-1:] = _LIVE.all_current(rows[-1:])
    return [row for row in rows if row.quiet_until and row.quiet_until >= since]


def _quiet_minutes(
    sample: NodeSample, since: datetime, before: datetime, step_seconds: int
) -> Iterator[datetime]:
    """Yield the quiet minutes after a sample; of a step that is all quiet, only the first."""
    at, step = max(sample.at + _MINUTE, since), timedelta(seconds=step_seconds)
    end = min(before, (sample.quiet_until or sample.at) + _MINUTE)
    while at < end:
        yield at
        at += step if at + step <= end and at == span_start(at, step_seconds) else _MINUTE


@dataclass(frozen=True, slots=True, kw_only=True)
class History:
    """Statistics for equal steps of time; None where there is no sample.

    Attributes:
        conflicts: Number of conflicts that needed an operator.
        links: Each link, by kind and destination.
    """

    step_seconds: int
    at: Sequence[datetime]
    whole: Steps
    conflicts: Sequence[int | None]
    links: Mapping[Link, Steps]


def read_history(seconds: int, *, links: Collection[Link] | None = None) -> History:
    """Return the latest samples.

    Args:
        seconds: How far to look back, up to `SECONDS_MAX`.
        links: The links; None for the `LINKS_MAX` that were furthest behind.
    """
    now = clock.utcnow()
    step_seconds = MINUTE_SECONDS if seconds <= MINUTES_SECONDS_MAX else QUARTER_SECONDS
    since = span_start(now - timedelta(seconds=seconds), step_seconds)
    wanted = _samples_since(since, step_seconds)
    nodes = list(
        NodeSample.objects.filter(wanted).values_list("span", "at", "conflicts", *_FIGURES)
    )
    rows = [(at, conflicts, _stats_from_columns(values)) for _, at, conflicts, *values in nodes]
    # A quarter of an hour includes its quiet minutes.
    combined = {at for span, at, *_ in nodes if span == Span.QUARTER}
    periods, quiet = _quiet_periods(since, now), {}
    for row in periods:
        minutes = _quiet_minutes(row, since, now, step_seconds)
        quiet[row.at] = [at for at in minutes if span_start(at, step_seconds) not in combined]
        rows += [(at, row.conflicts, LinkStats()) for at in quiet[row.at]]
    # The first period may have begun earlier; its sample says which links there are.
    wanted |= Q(span=Span.MINUTE, at__in=[row.at for row in periods[:1] if row.at < since])
    last = max((at for at, _, _ in rows), default=now)
    count = int((last - since).total_seconds()) // step_seconds + 1
    steps = [since + timedelta(seconds=step_seconds * number) for number in range(count)]
    chosen = _most_lagging_links(wanted) if links is None else links
    conflicts_at: dict[datetime, int] = defaultdict(int)
    for at, conflicts, _ in rows:
        step = span_start(at, step_seconds)
        conflicts_at[step] = max(conflicts, conflicts_at[step])
    return History(
        step_seconds=step_seconds,
        at=steps,
        whole=_resample(((at, figures) for at, _, figures in rows), steps, step_seconds),
        conflicts=[conflicts_at.get(step) for step in steps],
        links={
            link: _resample(_with_quiet_minutes(samples, quiet, step_seconds), steps, step_seconds)
            for link, samples in _samples_by_link(wanted, chosen).items()
        },
    )


def _with_quiet_minutes(
    samples: list[Row], quiet: Mapping[datetime, list[datetime]], step_seconds: int
) -> list[Row]:
    """Add the quiet minutes that follow samples of a link."""
    sampled = {span_start(at, step_seconds) for at, _ in samples}
    following = (
        minutes for at, minutes in quiet.items() if span_start(at, step_seconds) in sampled
    )
    return samples + [(at, LinkStats()) for minutes in following for at in minutes]


def _samples_since(since: datetime, step_seconds: int) -> Q:
    """Return the rows to read: quarters of an hour, and minutes that are not combined yet."""
    if step_seconds == MINUTE_SECONDS:
        return Q(span=Span.MINUTE, at__gte=since)
    last = NodeSample.objects.filter(span=Span.QUARTER).aggregate(last=Max("at"))["last"]
    rest = since if last is None else max(since, last + timedelta(seconds=QUARTER_SECONDS))
    return Q(span=Span.QUARTER, at__gte=since) | Q(span=Span.MINUTE, at__gte=rest)


def _most_lagging_links(wanted: Q) -> list[Link]:
    lag = Greatest(Coalesce("p95_seconds", 0.0), "oldest_seconds")
    samples = LinkSample.objects.filter(wanted).values("kind", "destination").annotate(lag=Max(lag))
    ranked = samples.order_by("-lag", "kind", "destination")[:LINKS_MAX]
    return list(ranked.values_list("kind", "destination"))


def _samples_by_link(wanted: Q, chosen: Collection[Link]) -> dict[Link, list[Row]]:
    samples: dict[Link, list[Row]] = {link: [] for link in chosen}
    rows = LinkSample.objects.filter(wanted, destination__in={name for _, name in chosen})
    for kind, name, at, *values in rows.values_list("kind", "destination", "at", *_FIGURES):
        if (kind, name) in samples:
            samples[kind, name].append((at, _stats_from_columns(values)))
    return samples


def _stats_from_columns(values: Iterable[Any]) -> LinkStats:
    return LinkStats(**dict(zip(_FIGURES, values, strict=True)))


def _resample(
    rows: Iterable[Row], steps: Sequence[datetime], step_seconds: int
) -> list[LinkStats | None]:
    by_step: dict[datetime, list[LinkStats]] = defaultdict(list)
    for at, figures in rows:
        by_step[span_start(at, step_seconds)].append(figures)
    return [combine_spans(by_step[step]) if step in by_step else None for step in steps]


def last_sample() -> NodeSample | None:
    """Return the sample of the latest minute, which is not a stored row if that was quiet."""
    stored = _last_stored()
    if stored is None or (quiet_until := _LIVE.current(stored).quiet_until) is None:
        return stored
    return NodeSample(span=Span.MINUTE, at=quiet_until, conflicts=stored.conflicts)


def rules_missing_rpo(sample: NodeSample | None) -> list[MissedTarget]:
    """Return the rules that missed their target in a sample, with their delay now."""
    now = clock.now()
    return [
        MissedTarget(str(name), int(target), now - since_ms / 1000)
        for name, target, since_ms in (sample.late if sample is not None else [])
    ]
