"""What all nodes of this region send to other regions now, and what they still have to send.

The nodes are asked when somebody looks, so this costs nothing otherwise.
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
    backlog_of: NotRequired[str]


class NodeTraffic(TypedDict):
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
        rates: Bytes per second by the name of a limit, such as `rule/photos`, set or not.
        backlog: What waits, by the name of its rule.
        parked: How many changes need an operator, by the name of their rule.
        runs: By rule, when each node began to send without a long pause, and its bytes since.
        unknown: A sentence for each node that is missing from the sums.
    """

    rates: Mapping[str, float]
    backlog: Mapping[str, RuleBacklog]
    parked: Mapping[str, int]
    runs: Mapping[str, Sequence[tuple[float, int]]]
    unknown: Sequence[str]


def read(*, backlog_of: str = "") -> RegionTraffic:
    """Ask all nodes for their rates, and for the backlog of one bucket or of `ALL_BUCKETS`."""
    query = TrafficQuery(backlog_of=backlog_of) if backlog_of else TrafficQuery()
    peers = cluster_selectors.registered_peers()
    asked = (node for node in peers if node.is_routable and not _is_too_old(node))
    answers = call_many(link_breakers.usable_members(asked), TRAFFIC, query).answers
    rates: dict[str, float] = defaultdict(float)
    backlog: dict[str, RuleBacklog] = defaultdict(RuleBacklog)
    parked: Counter[str] = Counter()
    runs = defaultdict(list)
    for answer in (_local_traffic(query), *answers.values()):
        parked.update(answer["parked"])
        for name, rate in answer["rates"].items():
            rates[name] += rate
        for name, (changes, size_bytes) in answer["backlog"].items():
            backlog[name] += RuleBacklog(changes, size_bytes)
        for name, run in answer["runs"].items():
            runs[name].append(run)
    unknown = [_why_unknown(node) for node in peers if node.node_id not in answers]
    return RegionTraffic(
        rates=dict(rates), backlog=dict(backlog), parked=parked, runs=dict(runs), unknown=unknown
    )


@fallback_for(Level.V0_5_0)
def _is_too_old(node: NodeInfo) -> bool:
    return node.level < Level.V0_6_0


def _why_unknown(node: NodeInfo) -> str:
    reason = "has to be upgraded" if _is_too_old(node) else "does not answer"
    return f"What {node.node_id} sends and has to send is unknown: that node {reason}."


@serve(TRAFFIC)
def handle_member_request(_: Caller, query: TrafficQuery) -> NodeTraffic:
    return _local_traffic(query)


def _local_traffic(query: TrafficQuery) -> NodeTraffic:
    bucket = query.get("backlog_of")
    backlog = {} if bucket is None else _local_backlog("" if bucket == ALL_BUCKETS else bucket)
    return {
        "rates": recent_rates.rates(),
        "backlog": {name: (one.changes, one.size_bytes) for name, one in backlog.items()},
        "parked": {} if bucket is None else _local_parked(),
        "runs": {} if bucket is None else unfinished_sending.runs_by_rule(),
    }


def _local_backlog(bucket: str) -> dict[str, RuleBacklog]:
    """Return what waits in the log, in streams and for a retry, by rule."""
    backlog = defaultdict(RuleBacklog, rule_backlog.backlog_by_rule(bucket))
    deferred = Delivery.objects.filter(
        state=DeliveryState.RETRY, lane__destination_kind=DestinationKind.REGION
    )
    groups = deferred.values_list("lane", "lane__destination", "event__bucket", "stream").order_by()
    for lane_id, region, of_bucket, stream, changes, size_bytes in groups.annotate(
        Count("pk"), Sum("event__body_size_bytes")
    ):
        name = _rule_name(region, of_bucket, stream)
        left_bytes = (size_bytes or 0) - unfinished_sending.part_bytes(lane_id, stream)
        backlog[name] += RuleBacklog(changes, max(0, left_bytes))
    return backlog


def _local_parked() -> dict[str, int]:
    rows = Delivery.objects.filter(
        state=DeliveryState.PARKED, lane__destination_kind=DestinationKind.REGION
    )
    groups = rows.values_list("lane__destination", "event__bucket", "stream").order_by()
    parked: Counter[str] = Counter()
    for region, bucket, stream, changes in groups.annotate(Count("pk")):
        parked[_rule_name(region, bucket, stream)] += changes
    return dict(parked)


def _rule_name(region: str, bucket: str, stream: str) -> str:
    """Return the rule of a delivery. Only a stream names it; otherwise take the bucket's first."""
    rules = rule_index.rules_to_region(region).by_bucket.get(bucket, ())
    return rule_name_of_stream(stream) or next((rule.name for rule in rules), "")
