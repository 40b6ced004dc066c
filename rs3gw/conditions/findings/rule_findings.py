"""Findings about rules that have not delivered everything."""

from collections.abc import Iterator

from replication.regions.agreed import receipts
from replication.regions.sync_status import rule_statuses
from replication.regions.sync_status.core.rule_status import Cause, describe_held
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.core.headline_and_findings import (
    abbreviated_list,
    format_change_count,
)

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


def unfinished_rule_findings() -> list[Finding]:
    """Return what keeps the overview from an all-clear, if no other finding does.

    It asks all nodes, because their reports can be seconds old and leave jobs out.
    """
    rules = rule_statuses.unfinished()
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
