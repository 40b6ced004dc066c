"""Exchanges decisions and reports with a region that has agreed to fail-overs."""

import json
from collections.abc import Mapping
from dataclasses import asdict, replace
from itertools import islice
from typing import Any

from django.conf import settings

from cluster.conf import s3_url
from cluster.errors import BrokenAnswer, PeerError, PeerRefused
from cluster.rpc import Endpoint, call
from replication.log import bucket_owners
from replication.log.core.owner_periods import BucketStatus
from replication.log.errors import ControlError
from replication.log.sending import event_transport, link_breakers
from replication.log.status.selectors import find_region
from replication.models import ReplicationRegion, SiteReport
from replication.regions.agreed import mirror_terms, pairing_keys
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.core.shares import Share
from replication.regions.failover import bucket_inventory, lag_reports, main_sites, mirror_reports
from replication.regions.failover.core import (
    HOLD_SECONDS_MAX,
    NAMES_MAX,
    BucketReport,
    Decision,
    RegionSummary,
)
from replication.regions.region_endpoints import FAILOVER
from replication.regions.sending import region_routes
from rs3gw.audit import services as audit
from rs3gw.common import clock, json_codec
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.live_columns import LiveColumns
from rs3gw.common.logs import audit_trail
from rs3gw.common.prepared_query import prepared
from rs3gw.common.slots import Slot
from rs3gw.storage import usage
from rs3gw.storage.core.copy_wanted import STAND_IN
from rs3gw.storage.models import Bucket, ObjectVersion

AHEAD_MS_MAX = 86_400_000
NOT_AGREED = (
    "{own} has not agreed on fail-over with {other}. "
    'In both regions, open the other one under Regions and share "failover".'
)
LIVE_REPORTS = LiveColumns(SiteReport, "heard_at", subject=["region"])
# For the copies of a region: the number of writes that no rule sends back, by bucket.
count_unreturned_writes: Slot[[str], Mapping[str, int]] = Slot()
_regions_with_errors = prepared(
    SiteReport.objects.exclude(error="").values_list("region", flat=True)
)
_find_region = cached_while_quiet(find_region)


@cached_while_quiet
def partners() -> list[str]:
    return sorted(pairing_keys.partners(Share.FAILOVER))


def require_partner(name: str = "") -> str:
    """Return the named region, or the only one, if it has agreed; else raise `ControlError`."""
    matching = [one for one in partners() if name in ("", one)]
    if not matching:
        other = name or "any region"
        raise ControlError(NOT_AGREED.format(own=settings.RS3GW_REGION, other=other))
    if len(matching) > 1:
        raise ControlError(f"Name the other region: one of {', '.join(matching)}.")
    return matching[0]


def call_region[Request](
    region: str,
    endpoint: Endpoint[Request, dict[str, Any]],
    request: Request,
    seconds: float | None = None,
) -> dict[str, Any]:
    """Send a request to a paired region and return its response; raises `PeerError`."""
    row = _find_region(region)
    if row is None:
        raise PeerError(f"The region {region} was removed.")
    client = event_transport.reachable_client(region_routes.region_destination(row))
    try:
        try:
            return call(client, endpoint, request, timeout_seconds=seconds)
        except PeerRefused as error:
            raise PeerError(f"{region} refuses: {json.loads(error.body)['message']}") from None
    except BrokenAnswer, KeyError, TypeError, ValueError:
        raise BrokenAnswer(f"The answer of {region} is unreadable.") from None


def exchange_reports(region: str, *, compare: bool = False) -> None:
    """Exchange decisions with a region, and store its report or why there is none."""
    fields: dict[str, Any] = {"heard_at": clock.utcnow(), "error": ""}
    try:
        reply = call_region(
            region, FAILOVER, {"decisions": _local_decisions(region), "compare": compare}
        )
        fields["buckets"] = [
            asdict(json_codec.decode(BucketReport, one)) for one in reply["buckets"]
        ]
        fields["summary"] = asdict(json_codec.decode(RegionSummary, reply["summary"]))
        _merge_decisions(region, reply)
    except PeerError as error:
        fields = {"error": error.message}
    except (KeyError, TypeError, ValueError) as error:
        fields = {"error": f"The answer of {region} is invalid: {error}."}
    if not fields["error"] and region in _silent_regions():
        # After a long partition, the lanes would back off for several more minutes.
        link_breakers.probe_soon(link_breakers.region_key(region))
    LIVE_REPORTS.save({"region": region}, fields)


@cached_while_quiet
def _silent_regions() -> set[str]:
    return set(_regions_with_errors())


def handle_exchange(region: str, message: Mapping[str, Any]) -> dict[str, object]:
    """Merge another region's decisions, and respond with local decisions and reports."""
    _merge_decisions(region, message)
    if message.get("compare"):
        for report in lag_reports.region_reports(region).values():
            lag_reports.start_comparison(region, report, f"region {region}")
    buckets = [asdict(one) for one in lag_reports.region_reports(region).values()]
    return {
        "decisions": _local_decisions(region),
        "buckets": buckets,
        "summary": asdict(_region_summary(region)),
    }


@cached_while_quiet
def _region_summary(region: str) -> RegionSummary:
    inventory = bucket_inventory.get_inventory(region)
    mains = (mirror_terms.main_region(mirror) for mirror in inventory.overlapping)
    main = next((one for one in mains if one != settings.RS3GW_REGION), "")
    is_cut_off = bool(main) and SiteReport.objects.filter(region=main).exclude(error="").exists()
    return RegionSummary(
        taken_over_by=main,
        is_cut_off_from_main=is_cut_off,
        admin_url=f"{s3_url()}/admin/",
        bucket_count=inventory.count,
        absent_count=len(inventory.absent),
        absent=tuple(inventory.absent[:NAMES_MAX]),
        not_needed_count=len(inventory.not_needed),
        copying=tuple(inventory.copying[:NAMES_MAX]),
        other_standbys=tuple(mirror.region for mirror in inventory.overlapping),
        rival_standbys=tuple(mirror_reports.split_brain_standbys()),
        taken_over_from=tuple(mirror_reports.origins_taken_over()),
        unreturned=counts_missing_at_source(region),
    )


def counts_missing_at_source(region: str) -> dict[str, int]:
    """Return the writes to a region's copies here that no rule sends back, by bucket."""
    inventory = bucket_inventory.get_inventory(region)
    if inventory.count == len(inventory.mirrored):
        return {}
    return dict(islice(count_unreturned_writes(region).items(), NAMES_MAX))


def _local_decisions(region: str) -> list[dict[str, Any]]:
    return [asdict(one) for one in main_sites.decisions_for_region(region).values()]


def _merge_decisions(region: str, message: Mapping[str, Any]) -> None:
    known, newer = main_sites.decisions_for_region(region), []
    for value in message["decisions"]:
        decision = json_codec.decode(Decision, value)
        decision = replace(
            decision,
            bucket=decision.other_bucket,
            other_bucket=decision.bucket,
            author=decision.author[:150],
        )
        if not {decision.main, decision.former} <= {"", region, settings.RS3GW_REGION}:
            raise ValueError("a decision names a third region")
        is_ahead = decision.at_ms > clock.now_ms() + AHEAD_MS_MAX
        if is_ahead or decision.hold_seconds > HOLD_SECONDS_MAX:
            raise ValueError("a decision is too far in the future; check the clocks")
        former = known.get(decision.bucket)
        if decision.rank > former.rank if former else _accepts_first_decision(region, decision):
            newer.append(decision)
    if not newer:
        return
    with audit_trail.collect_changes() as changes:
        main_sites.record_decisions(region, newer)
    if changes and not all(decision.bucket.startswith(DRILL_PREFIX) for decision in newer):
        who = f"region {region}"
        audit.record(
            audit.Action(who=who, via="api", action=f"POST {FAILOVER.path}", changes=changes)
        )


def _accepts_first_decision(region: str, decision: Decision) -> bool:
    """Return whether a region's first decision about a bucket counts here.

    The bucket must be copied between the two regions, and have the same owner in both.
    """
    name, inventory = decision.bucket, bucket_inventory.get_inventory(region)
    if decision.is_of_mirror:
        is_current = inventory.mirror and name == mirror_terms.decision_name(inventory.mirror)
        return bool(is_current and decision.main) and decision.other_bucket == name
    if name in inventory.mirrored:
        return False
    owner = bucket_owners.last_owner_at(name, decision.at_ms)
    is_former = bucket_owners.ownership_status(name, owner) is BucketStatus.OTHER_OWNER
    if is_former or decision.mixes_drill_and_bucket:
        return False
    owner_there = _reported_owner(region, decision)
    if owner_there not in ("", owner):
        return False
    rules = main_sites.rules_to_region(region).filter(bucket=name)
    if decision.other_bucket in {rule.destination_bucket or name for rule in rules}:
        return True
    buckets = Bucket.objects.filter(name=name, delete_hlc=None)
    if buckets.filter(region=region).exists():
        return True
    # The bucket was here before. It may only have been opened to an account of that region.
    has_same_accounts = ReplicationRegion.objects.filter(name=region, has_same_accounts=True)
    return (
        bool(owner_there) and has_same_accounts.exists() and _has_objects_from_region(region, name)
    )


def _reported_owner(region: str, decision: Decision) -> str:
    """Return the owner of a decision's bucket in the other region; "" if it has reported none."""
    reported = SiteReport.objects.filter(region=region).values_list("buckets", flat=True).first()
    for report in reported or ():
        if (report["bucket"], report["other_bucket"]) == (decision.other_bucket, decision.bucket):
            return str(report["owner"])
    return ""


def _has_objects_from_region(region: str, bucket: str) -> bool:
    buckets = Bucket.objects.filter(name=bucket, delete_hlc=None)
    stand_ins = ObjectVersion.objects.filter(
        placing__gte=STAND_IN, headers__original__region=region
    )
    return any(
        usage.has_rows_from(region, pk) or stand_ins.filter(bucket_id=pk).exists()
        for pk in buckets.values_list("pk", flat=True)
    )


def is_replicated_with(region: str, bucket: str) -> bool:
    """Return whether a bucket is copied to or from a region."""
    buckets = Bucket.objects.filter(name=bucket, delete_hlc=None)
    return (
        main_sites.rules_to_region(region).filter(bucket=bucket).exists()
        or buckets.filter(region=region).exists()
        or _has_objects_from_region(region, bucket)
    )
