"""The numbers at the top of a page, and those of the overview with a chart of the last hour."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from django.conf import settings

from replication.core.link_figures import LinkStats
from replication.log.status.link_samples import History
from rs3gw.common.units import format_bytes, format_duration, format_rate
from rs3gw.console.core.charts import Sparkline, sparkline
from rs3gw.monitoring.core.state_facts import LinkFacts


@dataclass(frozen=True, slots=True, kw_only=True)
class Tile:
    """A number with a label, a detail, and a reference value (`note`)."""

    label: str
    value: str
    detail: str
    note: str = ""
    tone: str = "off"
    spark: Sparkline | None = None


def overview_tiles(links: Sequence[LinkFacts], conflict_count: int, history: History) -> list[Tile]:
    def last_hour(read: Callable[[LinkStats], float]) -> Sparkline:
        return sparkline([None if figures is None else read(figures) for figures in history.whole])

    rate = sum(link.rate_bytes_per_second for link in links)
    busy = sum(link.rate_bytes_per_second > 0 for link in links)
    waiting = sum(link.waiting for link in links)
    waiting_bytes = sum(link.waiting_bytes for link in links)
    return [
        _lag_tile(links, last_hour(lambda figures: figures.lag_seconds or 0.0)),
        Tile(
            label="Waiting to copy",
            value=f"{waiting:,}",
            detail=f"{'change' if waiting == 1 else 'changes'}, {format_bytes(waiting_bytes)}",
            spark=last_hour(lambda figures: figures.waiting),
        ),
        Tile(
            label="Copying now",
            value=format_rate(rate) if rate else "–",
            detail=f"over {busy} of {len(links)} links" if busy else "nothing now",
            spark=last_hour(lambda figures: figures.rate_bytes_per_second),
        ),
        Tile(
            label="Conflicts to decide",
            value=f"{conflict_count:,}",
            detail="each waits for a decision" if conflict_count else "none waits for a decision",
            tone="warn" if conflict_count else "off",
            spark=sparkline(history.conflicts),
        ),
    ]


def _lag_tile(links: Sequence[LinkFacts], line: Sparkline) -> Tile:
    slowest = max(links, key=lambda link: link.lag_seconds, default=None)
    target = slowest.target_seconds if slowest else settings.RS3GW_LAG_TARGET_SECONDS
    value, tone, detail = "–", "off", "nothing waits" if links else "no links yet"
    if slowest is not None and slowest.lag_seconds and (slowest.waiting or slowest.parked):
        value, tone = format_duration(slowest.lag_seconds), slowest.tone
        detail = f"{slowest.node} to {slowest.destination}".removeprefix(" ")
    return Tile(
        label="Lag, slowest link",
        value=value,
        detail=detail,
        note=f"target ≤ {format_duration(target)}",
        tone=tone,
        spark=line,
    )
