"""Builds the report of the command `rs3gw sync`, which says whether each link is in sync.

A link is the replication from this node to another node or region. Its status starts from this
node's own evidence, such as waiting changes and test writes (`canaries`). It is then combined with
the status of the rules to that region, and with the region's findings: the problems that any node
has detected, as the admin's overview lists them.

A `LinkSyncStatus` has the verdict on a link in `truth`, and the ids of the findings about the
link's destination in `conditions`. A finding's `condition` is the kind of problem that it is.
"""

from collections.abc import Sequence
from dataclasses import replace

from cluster import selectors as cluster_selectors
from replication.core.rules import Rule
from replication.regions.sync_status import canaries, rule_statuses
from replication.regions.sync_status.canaries import LinkSyncStatus
from replication.regions.sync_status.core.in_sync import (
    add_rules,
    judge_again,
)
from replication.regions.sync_status.core.rule_status import RuleStatus
from rs3gw.common import clock
from rs3gw.common.releases import Level, fallback_for
from rs3gw.common.slots import Slot
from rs3gw.conditions.core.condition import Finding

# Returns the current findings of all nodes. A `Slot` is a callback that `rs3gw.wiring` connects.
region_findings: Slot[[], Sequence[Finding]] = Slot()


def links() -> list[LinkSyncStatus]:
    """Return the status of each of this node's links, including the region's findings."""
    # This waits briefly for changes in transit, so that they do not count against a link.
    asked_at = clock.monotonic()
    statuses = canaries.link_statuses_after_grace()
    rules = _unfinished_rules_after_grace(asked_at)
    findings = region_findings() if statuses else ()
    return [_with_findings(_with_rules(link, rules), findings) for link in statuses]


def _unfinished_rules_after_grace(asked_at: float) -> list[tuple[Rule, RuleStatus]]:
    """Return the rules that lack something from before the question, after a short wait for it."""
    while True:
        elapsed_seconds = clock.monotonic() - asked_at
        # Changes that were made since the question do not count.
        newer_seconds = 0.0 if _are_ages_missing() else elapsed_seconds
        rules = [
            (rule, status)
            for rule, status in rule_statuses.unfinished()
            if not (status.oldest_seconds and status.has_only_changes_within(newer_seconds))
        ]
        is_recent = (one.has_only_changes_within(canaries.GRACE_SECONDS) for _, one in rules)
        if elapsed_seconds >= canaries.GRACE_SECONDS or not any(is_recent):
            return rules
        clock.sleep(canaries.POLL_SECONDS)


@fallback_for(Level.V0_6_0)
def _are_ages_missing() -> bool:
    """A node of 0.6.0 reports how many of its changes wait, but not since when."""
    return bool(cluster_selectors.nodes_below(Level.V0_7_0))


def _with_rules(link: LinkSyncStatus, rules: Sequence[tuple[Rule, RuleStatus]]) -> LinkSyncStatus:
    """Return a link to a region with the backlog of all nodes, and the causes of its rules."""
    own = [(rule.name, status) for rule, status in rules if rule.region == link.destination]
    if link.kind != canaries.REGION or not own:
        return link
    evidence = add_rules(link.evidence, own)
    return replace(link, evidence=evidence, truth=judge_again(link.truth, evidence))


def _with_findings(link: LinkSyncStatus, findings: Sequence[Finding]) -> LinkSyncStatus:
    """Return a link's status with the findings about its destination added.

    A link to another region that looks in sync from this node is reported as not in sync if a
    finding stops replication, for example because another node cannot reach that region.
    """
    # The keys of a finding's `values` are the names of what it is about.
    relevant = [
        finding
        for finding in findings
        if finding.condition.is_about_peer and link.destination in finding.values
    ]
    reasons = tuple(f"{finding.headline}." for finding in relevant if finding.condition.stops_sync)
    verdict = link.truth
    if reasons and verdict.is_in_sync and link.kind == canaries.REGION:
        verdict = replace(verdict, is_in_sync=False, reasons=reasons)
    distinct_ids = tuple(dict.fromkeys(finding.id for finding in relevant))
    return replace(link, truth=verdict, conditions=distinct_ids)
