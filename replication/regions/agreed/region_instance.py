"""Tells this copy of the region from others: each confirmed restore begins a new instance.

Each beginning is a register of its own. So members that were confirmed one by one end up as one
instance, which descends from the others.
"""

import secrets
from dataclasses import dataclass

from replication.log import registers
from replication.log.writes.register_writes import write_local_register, write_register
from replication.regions.core.instance_lines import Instance
from rs3gw.common import cache, clock


@dataclass(frozen=True, slots=True, kw_only=True)
class Beginning:
    """`number` orders the instances, whatever the clocks said."""

    number: int
    begun_ms: int


def own() -> Instance:
    """Return the instance that this node belongs to."""
    return _load("")


@cache.cached_until_changed
def _load(_: str) -> Instance:
    line = sorted((one.number, one.begun_ms, name) for name, one in BEGINNINGS.read_all().items())
    if not line:
        return Instance()
    *earlier, (_number, begun_ms, newest) = line
    return Instance(id=newest, earlier=("", *(name for *_, name in earlier)), begun_ms=begun_ms)


def begin(author: str) -> None:
    """Begin an instance on a node that may take no writes yet; `publish_local` replicates it."""
    beginning = Beginning(number=len(own().earlier) + 1, begun_ms=clock.now_ms())
    write_local_register(BEGINNINGS, secrets.token_hex(8), beginning, author=author)


def publish_local() -> None:
    for local in _unpublished():
        write_register(BEGINNINGS, local.name, local.value, author=local.author)


BEGINNINGS = registers.Kind("region-instance", Beginning, apply=registers.invalidate_cache)
_unpublished = BEGINNINGS.prepared(actor=0)
