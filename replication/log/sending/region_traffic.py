"""Sums, over all nodes of this region, the rates and the backlog of replication to other regions.

A region is a cluster of nodes, and a replication *rule* copies one bucket to another region. Each
node sends its own changes, so only that node knows how fast it sends and how much is left. The
overview of bandwidth limits and the progress display of the rules need the totals. They call
`read`, which asks all nodes at that moment; nothing is collected in the background.

Each node answers with `_local_traffic`, which finds the node's unsent changes in two places:

1. A change starts in a *lane*, the node's queue of changes for one destination. `rule_backlog`
   counts the changes in the lanes.
2. A change that would hold up its lane, because it is large or has failed for example, is set aside
   as a `Delivery` row. In the state `RETRY`, the row will be sent later and counts as backlog. In
   the state `PARKED`, it waits for an operator and is counted separately.
"""

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import NotRequired, TypedDict

from django.db.models import Count, Sum

from cluster import selectors as cluster_selectors
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call_many, json_of, query_of
from replication.log.core.bandwidth_shares import rule_name_of_stream
from replication.log.sending import link_breakers
from replication.log.status import recent_rates, rule_backlog, rule_index, unfinished_sending
from replication.log.status.rule_backlog import RuleBacklog
from replication.models import Delivery, DeliveryState, DestinationKind


class TrafficQuery(TypedDict):
    """A request for one node's figures."""

    # A bucket's name, or `ALL_BUCKETS`. Without this key, the node reports only its rates.
    backlog_of: NotRequired[str]


class NodeTraffic(TypedDict):
    """One node's answer to a `TrafficQuery`. `RegionTraffic` explains the figures."""

    rates: dict[str, float]  # limit name -> bytes per second
    backlog: dict[str, tuple[int, int]]  # rule name -> (changes, bytes)
    parked: dict[str, int]  # rule name -> changes
    runs: dict[str, tuple[float, int]]  # rule name -> (start time, bytes sent)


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
        backlog: The changes and bytes that have yet to be sent, by the name of their rule.
            Parked changes are not included.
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
            are collected. A bucket's name only saves the work of counting other buckets' changes in
            the lanes, so the result may still have figures for the rules of other buckets.
    """
    query = TrafficQuery(backlog_of=backlog_of) if backlog_of else TrafficQuery()
    # The peers are all other nodes of the region. To avoid waiting for timeouts, skip the peers
    # that are down (not `is_routable`), and those to which requests are failing (`usable_members`).
    peers = cluster_selectors.registered_peers()
    peers_up = (node for node in peers if node.is_routable)
    peers_to_ask = link_breakers.usable_members(peers_up)
    # `answers` is keyed by node ID, and lacks the nodes whose request has failed.
    answers = call_many(peers_to_ask, TRAFFIC, query).answers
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
    reasons = [
        f"What {node.node_id} sends and has to send is unknown: that node does not answer."
        for node in peers
        if node.node_id not in answers
    ]
    return RegionTraffic(
        rates=dict(rates), backlog=dict(backlog), parked=parked, runs=dict(runs), unknown=reasons
    )


@serve(TRAFFIC)
def handle_member_request(_: Caller, query: TrafficQuery) -> NodeTraffic:
    """Answer another node's request for this node's figures."""
    return _local_traffic(query)


def _local_traffic(query: TrafficQuery) -> NodeTraffic:
    """Return this node's own rates, and its other figures if the query has `backlog_of`."""
    scope = query.get("backlog_of")
    backlog = {} if scope is None else _local_backlog("" if scope == ALL_BUCKETS else scope)
    return {
        "rates": recent_rates.rates(),
        "backlog": {rule: (unsent.changes, unsent.size_bytes) for rule, unsent in backlog.items()},
        "parked": {} if scope is None else _local_parked(),
        "runs": {} if scope is None else unfinished_sending.runs_by_rule(),
    }


def _local_backlog(bucket_filter: str) -> dict[str, RuleBacklog]:
    """Return this node's unsent changes and bytes by rule, from its lanes and `Delivery` rows.

    Args:
        bucket_filter: Count only this bucket's changes in the lanes; "" for no filter.
    """
    backlog_in_lanes = rule_backlog.backlog_by_rule(bucket_filter)
    backlog = defaultdict(RuleBacklog, backlog_in_lanes)
    retries = Delivery.objects.filter(
        state=DeliveryState.RETRY, lane__destination_kind=DestinationKind.REGION
    )
    # A row's `stream` names the background transfer that sends the row, such as a transfer of one
    # rule's large objects. It is "" if the lane retries the row itself.
    # The empty `order_by` keeps any ordering column out of the GROUP BY.
    groups = retries.values_list("lane", "lane__destination", "event__bucket", "stream").order_by()
    totals = groups.annotate(Count("pk"), Sum("event__body_size_bytes"))
    for lane_id, region, event_bucket, stream, changes, size_bytes in totals:
        rule_name = _rule_name(region, event_bucket, stream)
        # Large objects are sent in parts. Subtract the parts that the stream has already sent.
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

    A stream's name has the form `KIND/RULE`, which gives the rule. A delivery without a stream is
    counted for the first rule that copies `bucket` to `region`.
    """
    rules = rule_index.rules_to_region(region).by_bucket.get(bucket, ())
    return rule_name_of_stream(stream) or next((rule.name for rule in rules), "")
