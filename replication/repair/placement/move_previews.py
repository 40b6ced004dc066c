"""What a change of the members or of the map would move."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from django.conf import settings

from cluster.core.placement import SHARDS, shard_of
from replication.bodies.body_holders import current_plan
from replication.bodies.core import body_placement as core
from replication.bodies.core.body_placement import Load, Move, Plan
from replication.log.errors import ControlError
from rs3gw.common import database
from rs3gw.storage import rows
from rs3gw.storage.models import ObjectVersion
from rs3gw.storage.selectors import total_usage

_SINGLE = (
    "SELECT sha256, MAX(size_bytes) FROM storage_objectversion "
    "WHERE sha256 > %s AND NOT (sha256 = '') AND state = 'live' "
    "GROUP BY sha256 ORDER BY sha256 LIMIT %s"
)
PAGE_ROWS = 5000
PARTED_ROWS = 100
READ_MAX = 200_000


@dataclass(frozen=True, slots=True, kw_only=True)
class Preview:
    """What a membership change would move, the largest moves first."""

    before: Mapping[str, Load]
    after: Mapping[str, Load]
    moves: list[Move]
    violations: tuple[str, ...]


def preview(plan: Plan | None = None) -> Preview:
    """Return what would move under another plan than the current one."""
    now, factor = current_plan(), settings.RS3GW_REPLICATION_FACTOR
    after = plan or now
    shards = shard_loads()
    return Preview(
        before=core.load_by_member(shards, now, factor),
        after=core.load_by_member(shards, after, factor),
        moves=core.planned_moves(shards, now, after, factor),
        violations=core.violations(after, factor),
    )


def plan_with_weight(node_id: str, *, weight: float) -> Plan:
    """Return the current plan with another weight for one member; 0 is a member that leaves."""
    plan = current_plan()
    known = [member.node_id for member in plan.members]
    if node_id not in known:
        raise ControlError(
            f"{node_id} is not a node that stores objects. There are: {', '.join(known)}."
        )
    return core.with_weight(plan, node_id, weight)


def shard_loads() -> dict[int, Load]:
    """Return how many bodies and bytes are in each virtual shard, without small bodies.

    A large index is not read for that, because hashes spread bodies evenly.
    """
    versions, total_bytes = total_usage()
    if versions > READ_MAX:
        return dict.fromkeys(range(SHARDS), Load(versions // SHARDS, total_bytes // SHARDS))
    loads: dict[int, Load] = {}
    for sha256, size_bytes in _all_bodies():
        if size_bytes > settings.RS3GW_INLINE_BODY_MAX_BYTES:
            shard = shard_of(sha256)
            loads[shard] = loads.get(shard, Load()).plus(Load(1, size_bytes))
    return loads


def _all_bodies() -> Iterator[tuple[str, int]]:
    last = ""
    while page := database.fetch_all(_SINGLE, (last, PAGE_ROWS)):
        yield from ((str(sha256), int(size_bytes)) for sha256, size_bytes in page)
        last = page[-1][0]
    yield from _bodies_of_parts()


def _bodies_of_parts() -> Iterator[tuple[str, int]]:
    """Yield the parts of objects that were uploaded in parts; a part of two objects comes twice."""
    after = 0
    parted = ObjectVersion.objects.filter(sha256="", state="live").exclude(parts=[])
    multipart_ids = parted.order_by("pk").values_list("pk", flat=True)
    while ids := list(multipart_ids.filter(pk__gt=after)[:PARTED_ROWS]):
        for entry in rows.intact_entries(rows.read_rows(ids)):
            yield from entry.bodies()
        after = ids[-1]
