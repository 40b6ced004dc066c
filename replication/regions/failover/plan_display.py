"""Prepares a fail-over plan for its page: the role of each region, and the rows to show."""

from collections.abc import Sequence
from dataclasses import dataclass

from django.conf import settings

from replication.regions.agreed import mirror_terms
from replication.regions.failover.takeover_plan import FailoverBucket, FailoverPlan

BUSY_BUCKETS_SHOWN = 10


@dataclass(frozen=True, slots=True, kw_only=True)
class Side:
    name: str
    role: str
    writes: str
    is_main: bool
    is_silent: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class PlanDisplay:
    """`sides` begins with this region; `sends` and `receives` are the directions of its copies."""

    sides: Sequence[Side]
    sends: bool
    receives: bool
    flow: str
    rows: Sequence[FailoverBucket]
    mirrored_count: int
    copied_count: int
    is_main_for_all: bool


def build_display(plan: FailoverPlan) -> PlanDisplay:
    local, other = settings.RS3GW_REGION, plan.other_region
    units = [plan.mirror] if plan.mirror else [row for row in plan.outside if not row.is_left_out]
    mirror = mirror_terms.active_mirror_with(other)
    both_write = bool(mirror and mirror.writes == mirror_terms.WRITES_BOTH)
    mains = {row.main_site for row in units}
    sends, receives = both_write or local in mains, both_write or other in mains
    flow = f"Copied to {other if sends else local}"
    if sends == receives:
        flow = "Copied both ways" if sends else "Copied by rules"
    if any(row.is_partial_here or row.is_partial_there for row in plan.outside):
        flow = flow.replace("Copied", "Copied in part", 1)
    mirrored = [row for row in plan.buckets if row.is_mirrored]
    busy = [row for row in mirrored if row.missing_changes or row.unsent_changes or row.blocker]
    busy.sort(key=lambda row: (not row.blocker, -row.missing_changes - row.unsent_changes))
    return PlanDisplay(
        sides=[_region_panel(name, plan, units, both_write=both_write) for name in (local, other)],
        sends=sends,
        receives=receives,
        flow=flow if plan.is_reachable else "No connection",
        rows=[*plan.units, *busy[:BUSY_BUCKETS_SHOWN]],
        mirrored_count=len(mirrored),
        copied_count=len({row.bucket for row in mirrored} - set(plan.buckets_without_remote_copy)),
        is_main_for_all=bool(plan.units) and all(row.main_site == local for row in plan.units),
    )


def _region_panel(
    name: str, plan: FailoverPlan, units: Sequence[FailoverBucket], *, both_write: bool
) -> Side:
    is_local = name != plan.other_region
    main_for = sum(row.main_site == name for row in units)
    standby_for = sum(row.main_site not in ("", name) for row in units)
    role = "Main region" if main_for else "Standby" if standby_for else "No role yet"
    if 0 < (count := main_for or standby_for) < len(units):
        role += f" for {count:,} of {len(units):,} buckets"
    refusing = sum(
        bool(row.decision and row.decision.next_main not in ("", name))
        or (row.is_held if is_local else row.main_site not in ("", name) and not both_write)
        for row in units
    )
    writes = "Takes writes"
    if refusing:
        writes = "Refuses writes, answers reads" if refusing == len(units) else "Takes some writes"
    is_silent = not (is_local or plan.is_reachable)
    return Side(name=name, role=role, writes=writes, is_main=bool(main_for), is_silent=is_silent)
