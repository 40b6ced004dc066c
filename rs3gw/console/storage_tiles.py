"""The overview's tiles about space, objects and requests of the whole region."""

from dataclasses import replace

from rs3gw.common.units import format_bytes, format_duration
from rs3gw.conditions.core.declared import FORECAST_DAYS
from rs3gw.console.tiles import Tile
from rs3gw.usage.region_figures import StorageFigures
from rs3gw.usage.room_left import full_in_text

CRITICAL_DAYS = 7
FORECAST_DAYS_MAX = 730
NODES_NAMED_MAX = 5


def storage_tiles(figures: StorageFigures, *, is_brief: bool = False) -> list[Tile]:
    rates = [_requests_tile(figures)]
    if figures.errors_per_second or not is_brief:
        rates.append(_errors_tile(figures))
    if figures.silent_nodes:
        heard = f"{figures.node_count - len(figures.silent_nodes)} of {figures.node_count} nodes"
        rates = [replace(tile, detail=f"on {heard}") for tile in rates]
    return [_used_tile(figures), _free_tile(figures), _objects_tile(figures), *rates]


def unresponsive_nodes_text(figures: StorageFigures) -> str:
    """Name the members whose figures are missing or old; "" if all have answered."""
    silent = figures.silent_nodes
    if not silent:
        return ""
    names = [
        one.node_id
        if one.age_seconds is None
        else f"{one.node_id} (last {format_duration(one.age_seconds)} ago)"
        for one in silent[:NODES_NAMED_MAX]
    ]
    more = f" and {len(silent) - len(names)} more" if len(silent) > len(names) else ""
    whose = "Its" if len(silent) == 1 else "Their"
    return (
        f"No figures from {', '.join(names)}{more}. "
        f"{whose} requests are left out, and the room left uses the last report."
    )


def _used_tile(figures: StorageFigures) -> Tile:
    detail = "by all versions"
    if figures.scheme:
        detail = f"large objects in {figures.scheme} pieces"
    elif figures.copy_count > 1 and figures.free_bytes is not None:
        detail = f"{figures.copy_count} copies wanted"
    return Tile(label="Space used", value=format_bytes(figures.used_bytes), detail=detail)


def _objects_tile(figures: StorageFigures) -> Tile:
    detail = f"in {_format_count(figures.bucket_count, 'bucket')}"
    if figures.uncounted_bucket_count:
        detail += f", {figures.uncounted_bucket_count:,} not counted yet"
    return Tile(label="Objects", value=f"{figures.object_count:,}", detail=detail)


def _free_tile(figures: StorageFigures) -> Tile:
    if figures.free_bytes is None:
        return Tile(label="Room left", value="–", detail="no limit is known")
    days, tone = figures.full_in_days, "off"
    if days is not None and days < FORECAST_DAYS:
        tone = "bad" if days < CRITICAL_DAYS else "warn"
    return Tile(
        label="Room left",
        value=format_bytes(figures.free_bytes),
        detail=forecast_text(figures),
        note=f"on {_format_count(figures.disk_count, 'disk')}",
        tone=tone,
    )


def forecast_text(figures: StorageFigures) -> str:
    days, growth = figures.full_in_days, figures.growth_bytes_per_day
    if figures.free_bytes == 0:
        return "the region is full"
    if growth is None:
        return "too new for a forecast"
    if days is None:
        return f"shrinking by {format_bytes(-growth)} a day" if growth < 0 else "not growing"
    if days > FORECAST_DAYS_MAX:
        return "enough for more than 2 years"
    return full_in_text(days)


def _requests_tile(figures: StorageFigures) -> Tile:
    return Tile(
        label="Requests a second",
        value=_format_rate(figures.requests_per_second),
        detail="S3, in the last 10 s",
    )


def _errors_tile(figures: StorageFigures) -> Tile:
    return Tile(
        label="Errors a second",
        value=_format_rate(figures.errors_per_second),
        detail=f"status 5xx; {_format_rate(figures.client_errors_per_second)} with 4xx",
        tone="warn" if figures.errors_per_second else "off",
    )


def _format_rate(per_second: float) -> str:
    return f"{per_second:,.1f}" if 0 < per_second < 10 else f"{per_second:,.0f}"


def _format_count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"
