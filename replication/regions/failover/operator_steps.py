"""An operator's actions: make this region the main region, cancel, compare, release the holds."""

from collections.abc import Sequence
from dataclasses import replace

from django.conf import settings
from django.db import transaction

from cluster.errors import PeerError
from replication.log.errors import ControlError
from replication.regions.agreed import mirror_terms
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.failover import (
    key_checks,
    lag_reports,
    main_sites,
    report_exchange,
    takeover_plan,
)
from replication.regions.failover.core import (
    HOLD_SECONDS,
    HOLD_SECONDS_MAX,
    Decision,
    Phase,
    cancel_decisions,
)
from replication.regions.failover.takeover_plan import FailoverBucket, FailoverPlan
from replication.regions.region_endpoints import TAKE_OVER, TakeOverRequest
from rs3gw.audit import services as audit
from rs3gw.common import clock
from rs3gw.common.logs import audit_trail
from rs3gw.storage import selectors

REQUESTER_CHARS_MAX = 80


def require_local_region(region: str) -> None:
    if region != settings.RS3GW_REGION:
        raise ControlError(
            f"This node is in {settings.RS3GW_REGION}. A region can only make itself the main "
            f"region: ask a node of {region}, or run `rs3gw failover hand-over` here."
        )


def promote(
    region: str,
    *,
    buckets: Sequence[str] = (),
    force: bool = False,
    hold_seconds: int = HOLD_SECONDS,
    author: str,
) -> list[Decision]:
    """Make this region the main region instead of `region`: at once if forced, else in steps.

    Raises:
        ControlError: It cannot be done, or not without loss.
    """
    if not 1 <= hold_seconds <= HOLD_SECONDS_MAX:
        raise ControlError(f"Writes can be refused for 1 to {HOLD_SECONDS_MAX} seconds.")
    current = takeover_plan.build_plan(region, buckets)
    rows = check_promotion(current, buckets, force=force)
    at_ms = _next_decision_ms(region)
    promoted = [
        Decision(
            bucket=row.bucket,
            other_bucket=row.other_bucket,
            main=settings.RS3GW_REGION,
            former=row.main_site,
            at_ms=at_ms,
            phase=Phase.SWITCHED if force else Phase.COMPARING,
            is_forced=force,
            author=author,
            hold_seconds=hold_seconds,
            note="" if current.is_reachable else current.loss,
        )
        for row in rows
    ]
    if any(one.mixes_drill_and_bucket for one in promoted):
        raise ControlError(f"Only drills can fail over buckets that begin with {DRILL_PREFIX}.")
    names = {row.bucket for row in rows if row is not current.mirror}
    with transaction.atomic():
        for theirs in takeover_plan.last_report(region)[1]:
            if theirs.other_bucket in names and not theirs.has_no_bucket:
                main_sites.prepare_reverse_rule(region, theirs, author)
        main_sites.record_decisions(region, promoted)
    if current.is_reachable:
        report_exchange.exchange_reports(region)
    return promoted


def check_promotion(
    current: FailoverPlan, buckets: Sequence[str], *, force: bool
) -> list[FailoverBucket]:
    """Return the mirror and buckets that would move; raise `ControlError` if it cannot begin.

    A bucket that was deleted or has another owner is left out, and the plan names it.
    """
    here, region = settings.RS3GW_REGION, current.other_region
    if not current.is_reachable and not force:
        raise ControlError(
            f"{region} does not answer. {current.loss} To accept that, force the fail-over."
        )
    if unknown := set(buckets) - {row.bucket for row in current.buckets}:
        raise ControlError(f"No rule copies {min(unknown)} between {here} and {region}.")
    if current.mirror and not buckets:
        # A bucket outside the mirror must not keep the whole mirror from moving.
        rows = [current.mirror, *(row for row in current.outside if not row.unfit)]
        return _check_promotable_buckets(current, rows, force=force)
    if mirrored := [row.bucket for row in current.buckets if row.is_mirrored]:
        raise ControlError(
            f"{mirrored[0]} is part of the mirror with {region}, which fails over as a whole. "
            "Name no buckets, or leave this one out of the mirror."
        )
    if not current.buckets:
        raise ControlError(f"This node knows no bucket that is copied between {here} and {region}.")
    common = [row for row in current.buckets if not row.is_left_out]
    if not common:
        raise ControlError(
            f"{current.buckets[0].bucket} cannot fail over. {current.buckets[0].unfit}"
        )
    for row in common:
        if row.unfit:
            raise ControlError(
                f"{row.bucket} cannot fail over. {row.unfit} Name the other buckets to move them."
            )
    return _check_promotable_buckets(current, common, force=force)


def _check_promotable_buckets(
    current: FailoverPlan, common: list[FailoverBucket], *, force: bool
) -> list[FailoverBucket]:
    here, region = settings.RS3GW_REGION, current.other_region
    rows = common if force else [row for row in current.movable if row in common]
    if current.is_under_way and not force:
        raise ControlError("A fail-over is in progress. Wait for it, or cancel it.")
    if not rows:
        raise ControlError(f"{here} is already the main region.")
    if not force and (blocker := max(row.blocker for row in rows)):
        raise ControlError(
            f"{region} cannot hand over without loss now. {blocker} "
            "To accept the loss, force the fail-over."
        )
    if not force:
        key_checks.require_usable()
    return rows


def _next_decision_ms(region: str) -> int:
    return max(
        [
            clock.now_ms(),
            *(one.at_ms + 1 for one in main_sites.decisions_for_region(region).values()),
        ]
    )


def _sync_and_list_decisions(region: str) -> list[Decision]:
    report_exchange.exchange_reports(region)
    known = main_sites.decisions_for_region(region)
    return [one for name, one in known.items() if not name.startswith(DRILL_PREFIX)]


def cancel(region: str, *, author: str) -> None:
    """Cancel a planned fail-over; the old main region takes writes again."""
    under_way = [one for one in _sync_and_list_decisions(region) if one.is_under_way]
    if not under_way:
        raise ControlError("No fail-over is in progress.")
    stopped = cancel_decisions(under_way, settings.RS3GW_REGION, f"Requested by {author}.")
    if not stopped:
        raise ControlError(
            f"{region} may have taken over already. Cancel the fail-over there, or force a "
            "fail-over to this region."
        )
    main_sites.record_decisions(region, stopped)


def release_write_holds(region: str, *, author: str) -> None:
    """Let both regions take writes to the buckets outside a mirror; their rules copy again."""
    known = [
        one for one in _sync_and_list_decisions(region) if one.current_main or one.is_under_way
    ]
    known = [one for one in known if not one.is_of_mirror]
    if not known and mirror_terms.active_mirror_with(region):
        raise ControlError(
            f"The mirror with {region} always has a main region. To let both regions take writes, "
            'change the mirror to "writes": "both".'
        )
    if not known:
        raise ControlError("No bucket has a main region: both regions already accept writes.")
    both = Decision(
        bucket="",
        other_bucket="",
        main="",
        at_ms=_next_decision_ms(region),
        phase=Phase.DONE,
        author=author,
    )
    main_sites.record_decisions(
        region, [replace(both, bucket=one.bucket, other_bucket=one.other_bucket) for one in known]
    )


def compare(region: str, *, author: str) -> None:
    """Let both regions look for keys that the other one lacks; this changes no object."""
    report_exchange.exchange_reports(region, compare=True)
    site_report, theirs = takeover_plan.last_report(region)
    if site_report.error:
        raise ControlError(f"A comparison needs both regions. {site_report.error}")
    ours = lag_reports.region_reports(region).values()
    for report in ours:
        lag_reports.start_comparison(region, report, author)
    if blocker := max((one.blocker for one in (*theirs, *ours) if one.is_sending), default=""):
        raise ControlError(f"Not every bucket is compared. {blocker}")


def hand_over(region: str, *, author: str) -> None:
    """Ask the other region to become the main region, by a planned fail-over."""
    try:
        report_exchange.call_region(region, TAKE_OVER, TakeOverRequest(author=author))
    except PeerError as error:
        raise ControlError(error.message) from None
    report_exchange.exchange_reports(region)


def take_over_on_request(region: str, requested_by: str) -> None:
    """Start a planned fail-over because an admin of `region` has asked for it, and audit that."""
    name = "".join(filter(str.isprintable, requested_by))[:REQUESTER_CHARS_MAX]
    author, outcome = f"{name} in {region}", "refused"
    with audit_trail.collect_changes() as changes:
        try:
            rows = check_promotion(takeover_plan.build_plan(region), (), force=False)
            for row in rows:
                _require_send_permission(region, row)
            promote(region, author=author)
            outcome = "done"
        finally:
            action = f"POST {TAKE_OVER.path}"
            audit.record(
                audit.Action(who=author, via="api", action=action, outcome=outcome, changes=changes)
            )


def _require_send_permission(region: str, row: FailoverBucket) -> None:
    """Refuse to start sending a bucket that was created here: only an admin here may."""
    bucket = selectors.find_bucket(row.bucket)
    if bucket and bucket.region != region and not main_sites.has_reverse_rule(region, row.bucket):
        here = settings.RS3GW_REGION
        raise ControlError(
            f"{row.bucket} was created in {here}, and has no rule to {region}. An admin of {here} "
            "must start this fail-over."
        )


STEPS = {
    "cancel": cancel,
    "compare": compare,
    "release": release_write_holds,
    "hand-over": hand_over,
}
