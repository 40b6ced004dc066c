"""Reports a mirror as a whole, and finds regions that are its main region at the same time."""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from django.conf import settings

from replication.log.status import selectors
from replication.models import SiteReport
from replication.regions.agreed import mirror_notices, mirror_terms
from replication.regions.agreed.mirror_terms import WRITES_BOTH, Mirror
from replication.regions.failover import bucket_inventory, main_sites, missing_copies
from replication.regions.failover.backlog_counts import BacklogCounts
from replication.regions.failover.bucket_inventory import Inventory
from replication.regions.failover.core import (
    NAMES_MAX,
    BucketReport,
    Decision,
    Phase,
    RegionSummary,
    sum_reports,
)
from rs3gw.common import clock, json_codec


def node_reports(
    inventory: Inventory, counts: BacklogCounts, decision: Decision | None
) -> list[BucketReport]:
    """Return this node's report of the whole mirror, and of the buckets with the most to send."""
    mirror = inventory.mirror
    if mirror is None:
        return []
    details = _active_bucket_reports(inventory, counts)
    name = mirror_terms.decision_name(mirror)
    is_sending = mirror_terms.sends_all_buckets(mirror)
    total = sum_reports(BucketReport(bucket=name, other_bucket=name), details)
    # With writes in both regions, they are refused only during the hand-over.
    needs_hold = mirror.writes != WRITES_BOTH or bool(decision and decision.is_under_way)
    is_held = bool(decision and decision.holds(settings.RS3GW_REGION))
    total = replace(
        total,
        is_sending=is_sending,
        is_held=not needs_hold or (is_held and not inventory.has_outdated_holds),
        is_copying=_is_initial_copy_pending(inventory, decision)
        or bool(mirror_notices.catch_up_problem(mirror.region)),
        missing=missing_copies.describe_uncopied(inventory),
        notes=tuple(_import_notes(inventory)),
    )
    if third := _third_region_with_writes(inventory):
        local = settings.RS3GW_REGION
        total = total.blocked(
            f"{third} has taken over from {local}", f"fail back to {local} first."
        )
        total = replace(total, unfit=total.blocker)
    elif is_sending:
        total = _with_sending_blocker(total, mirror, inventory, counts)
    return [counts.with_settings(total), *details[:NAMES_MAX]]


def _import_notes(inventory: Inventory) -> Iterator[str]:
    """Yield a note if mirrored buckets lack objects that an import has not copied yet.

    An open import also blocks a planned fail-over. A cancelled one does not, and needs this note.
    """
    if names := selectors.buckets_lacking_imported_objects() & inventory.mirrored.keys():
        yield missing_copies.describe_unimported(names)


def _active_bucket_reports(inventory: Inventory, counts: BacklogCounts) -> list[BucketReport]:
    rules = defaultdict[str, list[str]](list)
    for name in counts.in_log:
        rules[inventory.mirror_rules.get(name, "")].append(name)
    names = {*rules, *counts.rates, *counts.arriving, *(name for name, _ in counts.states)}
    covered = {*inventory.mirrored, *inventory.mirror_rules.values()}
    reports = [
        replace(counts.report(name, rules[name]), is_mirrored=True)
        for name in names
        if name in covered and name not in inventory.refused
    ]
    return sorted(reports, key=lambda one: (not one.blocker, -one.waiting, one.bucket))


def _is_initial_copy_pending(inventory: Inventory, decision: Decision | None) -> bool:
    """Return whether a bucket's first copy is unfinished.

    New buckets must not delay a step forever: they count once this region creates no more.
    """
    buckets = [inventory.mirrored[name] for name in inventory.copying]
    if decision is None or decision.is_finished or decision.next_main:
        return bool(buckets)
    decided_at, has_switched = clock.from_ms(decision.at_ms), decision.phase is Phase.SWITCHED
    return any(
        one.created_at < decided_at or (has_switched and one.region == settings.RS3GW_REGION)
        for one in buckets
    )


def _with_sending_blocker(
    total: BucketReport, mirror: Mirror, inventory: Inventory, counts: BacklogCounts
) -> BucketReport:
    if not counts.is_running:
        return total.blocked(f"Replication to {mirror.region} is paused or stopped", "resume it.")
    paused = [
        bucket
        for rule, bucket in inventory.paused.items()
        if rule not in inventory.deleted_rules or rule in counts.in_log
    ]
    if paused:
        fact = f"Replication of {min(paused)} to {mirror.region} is paused"
        return total.blocked(fact, "resume it.")
    if importing := [name for name in selectors.importing_buckets() if name in inventory.mirrored]:
        local = settings.RS3GW_REGION
        return total.blocked(f"{min(importing)} is still being imported into {local}")
    return total


def _third_region_with_writes(inventory: Inventory) -> str:
    """Return the third region that has or gets a mirror's writes, which rules out a hand-over."""
    for other in inventory.overlapping:
        decision = main_sites.mirror_decision(other)
        if other.region in (mirror_terms.main_region(other), decision and decision.next_main):
            return other.region
    return ""


def origins_taken_over() -> list[str]:
    """Return the origins of the mirrors whose main region this one has become."""
    local = settings.RS3GW_REGION
    accepted = (mirror for mirror in mirror_terms.active_mirrors() if mirror.origin != local)
    return [mirror.origin for mirror in accepted if mirror_terms.main_region(mirror) == local]


def split_brain_standbys() -> list[str]:
    """Return the standbys of this region that are main at once, for the same buckets."""
    mains = {
        m.region for m in mirror_terms.active_mirrors() if mirror_terms.main_region(m) == m.region
    }
    if len(mains) < 2:
        return []
    return [
        region
        for region in sorted(mains)
        if any(one.region in mains for one in bucket_inventory.get_inventory(region).overlapping)
    ]


def split_brain_warnings() -> list[str]:
    """Describe each case in which this region knows of two main regions for the same buckets."""
    return [
        f"{' and '.join(mains)} have both taken over from {origin}, and their buckets diverge. "
        f"Send all clients to one of them. Then take over from the other one, on a node of "
        f"{origin}: rs3gw failover promote {origin} --other-region NAME"
        for origin, mains in dict(_split_brain_groups()).items()
    ]


def _split_brain_groups() -> Iterator[tuple[str, list[str]]]:
    local = settings.RS3GW_REGION
    if own := split_brain_standbys():
        yield local, own
    if not (origins := origins_taken_over()):
        return
    for region, value in SiteReport.objects.values_list("region", "summary"):
        summary = json_codec.decode(RegionSummary, value or {})
        if region in origins and local in summary.rival_standbys:
            yield region, sorted(summary.rival_standbys)
        for origin in set(origins) & set(summary.taken_over_from):
            yield origin, sorted([local, region])
