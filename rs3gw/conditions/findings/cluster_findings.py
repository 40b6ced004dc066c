"""Reports problems in how the nodes of this region work together: releases, settings and writes.

A region is a cluster of nodes, its members. A finding is one occurrence of a problem that is
declared in `declared`; the overview page, the REST API, the metrics and the alerts all show the
findings. The positional arguments of `finding` are its headline, its detail and its buttons.

A seed is a node whose address is in the settings, so that this node can find its cluster.
"""

from collections.abc import Iterator, Sequence

from django.conf import settings

from cluster import selectors as cluster
from cluster.core import announced_levels, region_wide_settings
from cluster.services import foreign_seeds
from replication.log.core.backpressure import decide_backpressure
from replication.log.writes import bucket_consistency, member_backlog
from rs3gw.common.units import format_duration
from rs3gw.common.web.buttons import OPEN_NODES
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.monitoring.core.state_facts import NodeFacts


def cluster_findings(nodes: Sequence[NodeFacts]) -> list[Finding]:
    """Return the findings about members that disagree, and about refused or delayed writes."""
    return [*_disagreement_findings(), *_write_mode_findings(nodes), *_backpressure_findings()]


def _disagreement_findings() -> Iterator[Finding]:
    """Yield findings for members that are too old, a foreign seed node, and differing settings."""
    for node in cluster.too_old_members():
        yield declared.RELEASE_TOO_OLD.finding(
            f"{node.node_id} {announced_levels.describe_too_old(node.level)}",
            advice=announced_levels.upgrade_advice(),
            buttons=[OPEN_NODES],
            about=node.node_id,
        )
    if warning := next(iter(foreign_seeds.seed_warnings()), ""):
        yield declared.WRONG_SEED.finding("A seed node belongs to another cluster", advice=warning)
    if differences := region_wide_settings.describe(cluster.differing_settings()):
        yield declared.SETTINGS_DIFFER.finding(detail=differences)


def _write_mode_findings(nodes: Sequence[NodeFacts]) -> Iterator[Finding]:
    """Yield findings if too few nodes answer for a quorum, or for buckets with `sync` writes."""
    if settings.RS3GW_REPLICATION_MODE != "async" and not cluster.is_quorum_available():
        counted = sum(node.counts for node in nodes)
        answering = sum(node.counts and node.is_up and not node.is_suspect for node in nodes)
        yield declared.NO_QUORUM.finding(
            "Too few nodes answer: this node refuses writes",
            f"{answering} of {counted} registered nodes can be reached.",
            [OPEN_NODES],
        )
    if buckets := bucket_consistency.degraded_buckets():
        more = " and others" if len(buckets) > 3 else ""
        yield declared.SYNC_DEGRADED.finding(
            detail=f"{', '.join(buckets[:3])}{more}: a new object is on one node "
            "only until it has been copied.",
            buttons=[OPEN_NODES],
        )


def _backpressure_findings() -> Iterator[Finding]:
    """Yield a finding if a member lags so far behind that writes may be delayed or refused."""
    waiting = member_backlog.current()
    decision = decide_backpressure(waiting, member_backlog.default_limits())
    if not decision.exceeds_soft_limit:
        return
    effect = "Applications can still write."
    if decision.is_refused:
        effect = "Writes to buckets that follow the cluster's policy are refused."
    elif decision.delay_seconds:
        effect = f"Writes are delayed by {decision.delay_seconds * 1000:.0f} ms."
    age = format_duration(waiting.age_seconds)
    yield declared.BACKPRESSURE.finding(
        detail=f"A node is missing {waiting.events:,} changes, the oldest {age} old. {effect}"
    )
