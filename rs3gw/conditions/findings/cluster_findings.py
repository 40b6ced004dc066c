"""Checks whether the nodes of this cluster (its *members*) work together, and reports problems.

The checks look for members with too old a release or with differing settings, and for reasons why
writes are refused, delayed or less safe than usual. `assessment` calls `cluster_findings`, and the
overview page, the REST API, the metrics and the alerts all show the result.

Each kind of problem is a constant in the module `declared`, with a default headline and advice. Its
method `finding()` builds a `Finding`, which is one present occurrence of the problem. The arguments
`headline` and `advice` replace the defaults, `detail` gives the facts of the case, `about` names
what is affected, and `buttons` are offered beside the text.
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
    # A seed is a node whose address is in the settings, so that this node can find its cluster. A
    # mistyped address may lead to a node of another cluster, a "foreign" seed.
    first_seed_warning = next(iter(foreign_seeds.seed_warnings()), "")
    if first_seed_warning:
        yield declared.WRONG_SEED.finding(
            headline="A seed node belongs to another cluster", advice=first_seed_warning
        )
    # Some settings should be equal on all members. The text is "" if they are.
    differences_text = region_wide_settings.describe(cluster.differing_settings())
    if differences_text:
        yield declared.SETTINGS_DIFFER.finding(detail=differences_text)


def _write_mode_findings(nodes: Sequence[NodeFacts]) -> Iterator[Finding]:
    """Yield findings if too few members answer for writes to be confirmed as configured.

    Unless the cluster's replication mode is "async", a write by default needs a quorum: a majority
    of the members. A bucket in the mode "sync" needs all members, but can be set to fall back to
    asynchronous writes once a member has been silent for some time. It is then *degraded*.
    """
    writes_need_quorum = settings.RS3GW_REPLICATION_MODE != "async"
    if writes_need_quorum and not cluster.is_quorum_available():
        members = [node for node in nodes if node.counts]  # The nodes that count for a quorum.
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
    """Yield a finding if a member lags so far behind that writes may be delayed or refused.

    The *backlog* is the changes (`events`) that the slowest member has not received yet. Beyond a
    soft limit, the backlog causes this finding. Beyond a hard limit, writes may also be delayed or
    refused so that the member can catch up, which is called backpressure.
    """
    backlog = member_backlog.current()
    decision = decide_backpressure(backlog, member_backlog.default_limits())
    # `exceeds_soft_limit` is also set whenever writes are delayed or refused.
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
