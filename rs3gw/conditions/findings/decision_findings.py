"""Reports the things that wait for an operator's decision, each with a button to the page for it.

A `Finding` is a problem that exists now. `assessment` collects the findings for the overview page,
the REST API, the metrics and the alerts. The module `declared` has each kind of problem, with its
standard advice. `declared.KIND.finding(headline, ...)` makes a finding of that kind: `detail` is
shown before the advice, and `value` is the number for the metrics.
"""

from collections.abc import Iterator

from cluster.services import join_tokens
from replication.log.status import failures
from rs3gw.common import clock
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import Button, changelist_button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.core.headline_and_findings import format_waiting_count


def decision_findings() -> Iterator[Finding]:
    """Yield findings for held deletes, quarantined objects, open conflicts and waiting nodes."""
    # A held delete has come from another region (cluster), and is applied only after approval.
    if count := failures.held_deletes():
        yield declared.HELD_DELETES.finding(
            f"{count:,} deletes from another region wait for your decision",
            # The button links to the Django admin's list of this model, with this filter.
            buttons=[changelist_button("Decide", "replication_deletehold", "?state__exact=held")],
            value=count,
        )
    # A quarantined object is set aside, and looks deleted until an operator decides about it.
    if count := failures.quarantined_count():
        yield declared.QUARANTINED.finding(
            # `format_waiting_count` gives a subject and verb, such as "3 objects wait".
            f"{format_waiting_count(count, 'object')} in quarantine for your decision",
            detail="This node still had them after it was down for a long time, and no other node "
            "has a record of them.",
            buttons=[changelist_button("Decide", "replication_quarantinedversion")],
            value=count,
        )
    # A conflict is two writes of one object key, each made without knowledge of the other.
    conflicts = failures.open_conflicts()
    # `oldest_at` is when the oldest open conflict was detected, and None if there is no conflict.
    if conflicts.oldest_at is not None:
        age_seconds = max(0.0, (clock.utcnow() - conflicts.oldest_at).total_seconds())
        yield declared.OPEN_CONFLICTS.finding(
            f"{format_waiting_count(conflicts.count, 'conflict')} for your decision",
            detail="Meanwhile every node serves the same version. The oldest is "
            f"{format_duration(age_seconds)} old.",
            buttons=[changelist_button("Decide", "storage_conflictrecord", "?state__exact=open")],
            value=conflicts.count,
        )
    # These nodes have asked to join the cluster with a token.
    if count := join_tokens.waiting_count():
        headline = f"{format_waiting_count(count, 'new node')} for approval"
        yield declared.NODES_AWAIT_APPROVAL.finding(
            headline, buttons=[Button("Decide", "admin:nodes")], value=count
        )
