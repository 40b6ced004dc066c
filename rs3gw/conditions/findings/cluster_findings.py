"""Reports problems in how the nodes of this region work together: releases, settings and writes.

A region is a cluster of nodes, its members. A finding is one occurrence of a problem that is
declared in `declared`; the overview page, the REST API, the metrics and the alerts all show the
findings. A finding without a `headline` or an `advice` of its own gets the declared one.

A seed is a node whose address is in the settings, so that this node can find its cluster. A quorum
is a majority of the members. Backpressure delays or refuses writes while a member lags far behind.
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
        # A node's `level` is the number that stands for its release.
        yield declared.RELEASE_TOO_OLD.finding(
            headline=f"{node.node_id} {announced_levels.describe_too_old(node.level)}",
            advice=announced_levels.upgrade_advice(),
            buttons=[OPEN_NODES],
            about=node.node_id,
        )
    first_seed_warning = next(iter(foreign_seeds.seed_warnings()), "")
    if first_seed_warning:
        yield declared.WRONG_SEED.finding(
            headline="A seed node belongs to another cluster", advice=first_seed_warning
        )
    differences_text = region_wide_settings.describe(cluster.differing_settings())
    if differences_text:
        yield declared.SETTINGS_DIFFER.finding(detail=differences_text)


def _write_mode_findings(nodes: Sequence[NodeFacts]) -> Iterator[Finding]:
    """Yield findings if writes lack a quorum, or if buckets with `sync` writes are degraded.

    A bucket is degraded if it accepts writes although members that should confirm them are down.
    """
    writes_need_quorum = settings.RS3GW_REPLICATION_MODE != "async"
    if writes_need_quorum and not cluster.is_quorum_available():
        members = [node for node in nodes if node.counts]  # Those that count for a majority.
        # A suspect node has stopped answering, but is not regarded as down yet.
        answering_count = sum(node.is_up and not node.is_suspect for node in members)
        yield declared.NO_QUORUM.finding(
            headline="Too few nodes answer: this node refuses writes",
            detail=f"{answering_count} of {len(members)} registered nodes can be reached.",
            buttons=[OPEN_NODES],
        )
    bucket_names = bucket_consistency.degraded_buckets()
    if bucket_names:
        more = " and others" if len(bucket_names) > 3 else ""
        yield declared.SYNC_DEGRADED.finding(
            detail=f"{', '.join(bucket_names[:3])}{more}: a new object is on one node "
            "only until it has been copied.",
            buttons=[OPEN_NODES],
        )


def _backpressure_findings() -> Iterator[Finding]:
    """Yield a finding if a member lags so far behind that writes may be delayed or refused."""
    backlog = member_backlog.current()
    decision = decide_backpressure(backlog, member_backlog.default_limits())
    # Passing the soft limit only causes this finding. Writes are affected beyond a hard limit, and
    # whenever they are, `exceeds_soft_limit` is set too.
    if not decision.exceeds_soft_limit:
        return
    effect = "Applications can still write."
    if decision.is_refused:
        # The policy is `RS3GW_BACKPRESSURE_POLICY`, which a bucket may replace with its own.
        effect = "Writes to buckets that follow the cluster's policy are refused."
    elif decision.delay_seconds:
        effect = f"Writes are delayed by {decision.delay_seconds * 1000:.0f} ms."
    age = format_duration(backlog.age_seconds)
    yield declared.BACKPRESSURE.finding(
        detail=f"A node is missing {backlog.events:,} changes, the oldest {age} old. {effect}"
    )
