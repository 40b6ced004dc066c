"""Sums, over all nodes of this region, the rates and the backlog of replication to other regions.

A region is a cluster of nodes, and a replication *rule* copies one bucket to another region. Each
node sends its own changes, so only that node knows how fast it sends and how much is left. The
overview of bandwidth limits and the progress display of the rules need the totals. They call
`read`, which asks all nodes at that moment; nothing is collected in the background.

A change that has not arrived yet is in one of two places on its node:

- In a *lane*, which is the node's queue of changes for one destination.
- In a `Delivery` row, once the change has left that queue. The row waits for a retry, or is
  *parked* until an operator decides. A row may belong to a *stream*, a side queue of the lane in
  which large objects wait while they are sent in parts.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NotRequired, TypedDict

from django.db.models import Count, Sum

from cluster import selectors as cluster_selectors
from cluster.core.node import NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call_many, json_of, query_of
from replication.log.core.bandwidth_shares import rule_name_of_stream
from replication.log.sending import link_breakers
from replication.log.status import recent_rates, rule_backlog, rule_index, unfinished_sending
from replication.log.status.rule_backlog import RuleBacklog
from replication.models import Delivery, DeliveryState, DestinationKind
from rs3gw.common.releases import Level, fallback_for


class TrafficQuery(TypedDict):
    """A request for a node's rates, and for the backlog of the bucket `backlog_of` (`*`: all)."""

    backlog_of: NotRequired[str]


class NodeTraffic(TypedDict):
    """One node's figures, as in `RegionTraffic`. A backlog is a pair of changes and bytes."""

    rates: dict[str, float]
    backlog: dict[str, tuple[int, int]]
    parked: dict[str, int]
    runs: dict[str, tuple[float, int]]


#: Answers this node's `rates` to other regions by limit or rule, and with `backlog_of` a bucket or
#: `*`, the changes and bytes in the `backlog` of each rule, its `parked` changes, and the start
#: and bytes of its last run of sending in `runs`.
TRAFFIC = Endpoint(
    "GET",
    "/_cluster/traffic",
    request=query_of(TrafficQuery),
    answer=json_of(NodeTraffic),
    timeout_seconds=2.0,
)
ALL_BUCKETS = "*"


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionTraffic:
    """The rates and backlogs of replication, summed over the nodes that have answered.

    Attributes:
        rates: Bytes per second, for each kind of traffic that a bandwidth limit can apply to. The
            keys are the limits' names, such as `rule/photos`, whether a limit is set or not.
        backlog: The changes and bytes that wait in a queue or for a retry, by the name of their
            rule. Parked changes are not included.
        parked: The number of changes that need an operator, by the name of their rule. Here and in
            `backlog`, the `Delivery` rows for which no rule is found are under the name "".
        runs: For each rule, the latest run of each node. A run is a period of sending without a
            long pause, given as its start in Unix seconds and the bytes sent since. Runs help to
            estimate the progress of the job that copies a bucket's existing objects.
        unknown: A sentence for each node that is missing from the sums.
    """

    rates: Mapping[str, float]
    backlog: Mapping[str, RuleBacklog]
    parked: Mapping[str, int]
    runs: Mapping[str, Sequence[tuple[float, int]]]
    unknown: Sequence[str]


def read(*, backlog_of: str = "") -> RegionTraffic:
    """Ask all nodes for their figures, and return the sums.

    Args:
        backlog_of: The bucket whose backlog is wanted, or `ALL_BUCKETS`. With "", only the rates
            are collected. A bucket's name narrows only the changes that are still in a queue;
            retries, parked changes and runs are always those of all buckets.
    """
    query = TrafficQuery(backlog_of=backlog_of) if backlog_of else TrafficQuery()
    # The peers are all other nodes, including those that are down (not `is_routable`). Only the
    # peers that are likely to answer are asked. A peer that is not asked, or whose request fails,
    # adds nothing to the sums and is reported in `unknown`.
    peers = cluster_selectors.registered_peers()
    peers_up = (node for node in peers if node.is_routable and not _is_too_old(node))
    peers_without_recent_failures = link_breakers.usable_members(peers_up)
    # `answers` is keyed by node ID, and lacks the nodes whose request has failed.
    answers = call_many(peers_without_recent_failures, TRAFFIC, query).answers
    rates: dict[str, float] = defaultdict(float)
    backlog: dict[str, RuleBacklog] = defaultdict(RuleBacklog)
    parked: Counter[str] = Counter()
    runs = defaultdict(list)
    for answer in (_local_traffic(query), *answers.values()):
        parked.update(answer["parked"])
        for limit_name, rate in answer["rates"].items():
            rates[limit_name] += rate
        for rule_name, (changes, size_bytes) in answer["backlog"].items():
            backlog[rule_name] += RuleBacklog(changes, size_bytes)
        for rule_name, run in answer["runs"].items():
            runs[rule_name].append(run)
    reasons = [_why_unknown(node) for node in peers if node.node_id not in answers]
    return RegionTraffic(
        rates=dict(rates), backlog=dict(backlog), parked=parked, runs=dict(runs), unknown=reasons
    )


@fallback_for(Level.V0_5_0)
def _is_too_old(node: NodeInfo) -> bool:
    """Return whether a node runs a release that lacks the endpoint `TRAFFIC`.

    The endpoint is new in 0.6.0. The decorator only marks this as code for nodes that run 0.5.0.
    """
    return node.level < Level.V0_6_0


def _why_unknown(node: NodeInfo) -> str:
    """Return the sentence that explains why a node's figures are missing."""
    reason = "has to be upgraded" if _is_too_old(node) else "does not answer"
    return f"What {node.node_id} sends and has to send is unknown: that node {reason}."


@serve(TRAFFIC)
def handle_member_request(_: Caller, query: TrafficQuery) -> NodeTraffic:
    """Answer another node's request for this node's figures."""
    return _local_traffic(query)


def _local_traffic(query: TrafficQuery) -> NodeTraffic:
    """Return this node's own rates, and its other figures if the query has `backlog_of`."""
    bucket = query.get("backlog_of")
    backlog = {} if bucket is None else _local_backlog("" if bucket == ALL_BUCKETS else bucket)
    return {
        "rates": recent_rates.rates(),
        "backlog": {rule: (unsent.changes, unsent.size_bytes) for rule, unsent in backlog.items()},
        "parked": {} if bucket is None else _local_parked(),
        "runs": {} if bucket is None else unfinished_sending.runs_by_rule(),
    }


def _local_backlog(bucket: str) -> dict[str, RuleBacklog]:
    """Return this node's unsent changes and bytes by rule, including those that await a retry.

    Bytes that a stream has already sent of an unfinished object are subtracted. An empty `bucket`
    means all buckets. The retries of all buckets are counted, whatever `bucket` is.
    """
    still_queued = rule_backlog.backlog_by_rule(bucket)
    backlog = defaultdict(RuleBacklog, still_queued)
    retries = Delivery.objects.filter(
        state=DeliveryState.RETRY, lane__destination_kind=DestinationKind.REGION
    )
    # The empty `order_by` keeps any ordering column out of the GROUP BY.
    groups = retries.values_list("lane", "lane__destination", "event__bucket", "stream").order_by()
    totals = groups.annotate(Count("pk"), Sum("event__body_size_bytes"))
    for lane_id, region, event_bucket, stream, changes, size_bytes in totals:
        rule_name = _rule_name(region, event_bucket, stream)
        sent_bytes = unfinished_sending.part_bytes(lane_id, stream)
        left_bytes = (size_bytes or 0) - sent_bytes
        backlog[rule_name] += RuleBacklog(changes, max(0, left_bytes))
    return backlog


def _local_parked() -> dict[str, int]:
    """Return the number of this node's parked changes for other regions, by rule."""
    rows = Delivery.objects.filter(
        state=DeliveryState.PARKED, lane__destination_kind=DestinationKind.REGION
    )
    groups = rows.values_list("lane__destination", "event__bucket", "stream").order_by()
    parked: Counter[str] = Counter()
    for region, bucket, stream, changes in groups.annotate(Count("pk")):
        parked[_rule_name(region, bucket, stream)] += changes
    return dict(parked)


def _rule_name(region: str, bucket: str, stream: str) -> str:
    """Return the name of the rule to which a delivery belongs, or "" if there is no such rule.

    A stream's name ends with the name of its rule. If `stream` names no rule, the delivery is
    counted for the first rule that copies `bucket` to `region`.
    """
    rules = rule_index.rules_to_region(region).by_bucket.get(bucket, ())
    return rule_name_of_stream(stream) or next((rule.name for rule in rules), "")
