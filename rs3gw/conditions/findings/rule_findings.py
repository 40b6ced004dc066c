"""Findings about rules that have not delivered everything."""

from collections.abc import Iterator
from urllib.parse import urlencode

from django.db.models import Q

from replication.models import BucketReplicationConfig
from replication.regions.agreed import receipts
from replication.regions.expiry import expiry_waits
from replication.regions.sync_status import rule_statuses
from replication.regions.sync_status.core.rule_status import Cause, RuleStatus, describe_held
from replication.regions.unsent import deleted_versions
from rs3gw.common.units import format_bytes
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.core.headline_and_findings import (
    abbreviated_list,
    format_change_count,
)

RULES_SHOWN_MAX = 10
# A working rule that is no further behind than this frees the space by itself.
BRIEF_SECONDS = 600.0
_NOTICED = (Cause.PAUSED, Cause.REGION_PAUSED, Cause.COPYING, Cause.NOT_CONFIRMED)
SHOW_UNDELIVERED = Button("Show what is not delivered", "admin:events")


def held_delete_findings() -> Iterator[Finding]:
    """Yield a finding for each region that holds deletes of this one."""
    for region in receipts.stating_regions():
        if held := receipts.last_statement(region).held_deletes:
            total = sum(held.values())
            yield declared.DELETES_HELD_THERE.finding(
                describe_held(total, region),
                f"Its copies of {abbreviated_list(sorted(held))} still have those objects.",
                about=region,
                value=total,
            )


def kept_space_findings() -> Iterator[Finding]:
    """Yield a finding for each rule for which expiries wait, or deleted versions are kept."""
    waits = expiry_waits.read_waits().values()
    expired = {name: amount for wait in waits for name, amount in wait.owed.items()}
    routes = set(deleted_versions.routes())
    if not (expired or routes):
        return
    rows = BucketReplicationConfig.objects.select_related("region").filter(
        Q(name__in=expired) | Q(bucket__in={bucket for _, bucket in routes})
    )
    statuses = rule_statuses.of_rules(row.to_rule() for row in rows)
    for name, status in sorted(statuses.items(), key=lambda one: one[1].rank)[:RULES_SHOWN_MAX]:
        # The last run of lifecycle rules may be older than the delivery.
        due, due_bytes = (0, 0) if status.is_finished else expired.get(name, (0, 0))
        if due or status.deleted_versions:
            yield _kept_space_finding(name, status, due, due_bytes)


def _kept_space_finding(name: str, status: RuleStatus, due: int, due_bytes: int) -> Finding:
    count, size = due + status.deleted_versions, format_bytes(due_bytes + status.deleted_bytes)
    kinds = {"expired": due, "deleted": status.deleted_versions}
    kind = " or ".join(word for word, number in kinds.items() if number)
    stay = f"version ({size}) stays" if count == 1 else f"versions ({size}) stay"
    query = f"?{urlencode({'rule': name})}"
    is_brief = status.cause is Cause.COPYING and status.oldest_seconds < BRIEF_SECONDS
    return declared.BACKLOG_FILLS_DISK.finding(
        f"{count:,} {kind} {stay} until the rule {name} has delivered",
        status.reason or f"{status.label}.",
        [Button("Show what is not delivered", "admin:undelivered", query=query)],
        about=name,
        value=count,
        tone="info" if is_brief else "",
    )


def unfinished_rule_findings(*, has_notices: bool) -> list[Finding]:
    """Return what keeps the overview from an all-clear, if it has no warning.

    It asks all nodes, because their reports can be seconds old and leave jobs out.

    Args:
        has_notices: Whether it has findings that are no warnings, as for a pause or a first copy.
    """
    rules = rule_statuses.unfinished()
    if has_notices:
        rules = [(rule, status) for rule, status in rules if status.cause not in _NOTICED]
    if not rules:
        return []
    rule, worst = rules[0]
    count = sum(status.objects for _, status in rules)
    if count and all(status.cause is Cause.COPYING and not status.has_job for _, status in rules):
        return [declared.ALL_CLEAR.finding(f"{format_change_count(count)} on the way, none late")]
    finding = declared.RULES_NOT_ARRIVED.finding(
        f"Rules that are not up to date: {abbreviated_list([one.name for one, _ in rules])}",
        advice=f"{rule.name}: {worst.reason or worst.label}",
        buttons=[SHOW_UNDELIVERED],
        value=len(rules),
        tone="warn" if worst.tone == "bad" else "info",
    )
    return [finding]
