"""Nodes under maintenance: however long they are down, nobody rebuilds their copies."""

from dataclasses import dataclass
from datetime import datetime
from typing import TypedDict

from cluster import selectors as cluster
from cluster.services.errors import require_enabled
from replication.log import registers
from replication.log.errors import ControlError
from replication.log.writes.register_writes import write_register
from rs3gw.common import cache, clock

SECONDS_DEFAULT = 4 * 3600
SECONDS_MAX = 30 * 86_400
REASON_CHARS_MAX = 200


class MaintenanceValue(TypedDict):
    until_ms: int
    reason: str
    author: str


@dataclass(frozen=True, slots=True)
class Maintenance:
    """A node under maintenance."""

    node_id: str
    ends_at: datetime
    reason: str
    author: str


PERIODS = registers.Kind("node_maintenance", MaintenanceValue, apply=registers.invalidate_cache)
_read = cache.cached_until_changed(lambda _: PERIODS.read_all())


def current() -> dict[str, Maintenance]:
    """Return the members that are under maintenance now, by name."""
    return {
        name: _maintenance(name, value)
        for name, value in sorted(_read("").items())
        if value["until_ms"] > clock.now_ms() and cluster.member(name)
    }


def start(node_id: str, lasts_seconds: float, *, reason: str = "", author: str = "") -> Maintenance:
    """Put a member under maintenance from now on, or give its maintenance another end."""
    _require_member(node_id)
    if not 1 <= lasts_seconds <= SECONDS_MAX:
        raise ControlError("Maintenance lasts between 1 second and 30 days.")
    until_ms = clock.now_ms() + round(1000 * lasts_seconds)
    value = MaintenanceValue(until_ms=until_ms, reason=reason, author=author)
    write_register(PERIODS, node_id, value, author=author)
    return _maintenance(node_id, value)


def end(node_id: str, *, author: str = "") -> None:
    _require_member(node_id)
    if PERIODS.read(node_id) is not None:
        write_register(PERIODS, node_id, None, author=author)


def _require_member(node_id: str) -> None:
    require_enabled()
    if cluster.member(node_id) is None:
        names = ", ".join(node.node_id for node in cluster.members())
        raise ControlError(f"No node {node_id} is in the cluster. There are: {names}.")


def _maintenance(node_id: str, value: MaintenanceValue) -> Maintenance:
    return Maintenance(node_id, clock.from_ms(value["until_ms"]), value["reason"], value["author"])
