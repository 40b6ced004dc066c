"""The Prometheus metrics. Values that must be right across processes come from the database."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from itertools import accumulate

from django.db import connection
from prometheus_client import generate_latest
from prometheus_client.core import (
    CounterMetricFamily,
    GaugeMetricFamily,
    HistogramMetricFamily,
    Metric,
)
from prometheus_client.registry import Collector

from cluster import certificates
from cluster import selectors as cluster
from cluster.services import disk_space
from replication.log.status import failures, rpo_targets
from replication.log.status import selectors as replication
from replication.log.writes import member_backlog
from replication.models import StorageClass
from replication.regions.failover import drills
from replication.regions.kept_deletes import wave_registers
from replication.repair.healing import body_health
from rs3gw.alerts.measuring import failing_channels
from rs3gw.backup_status import backup_metrics
from rs3gw.common import node_confirmation
from rs3gw.common.slots import Slot
from rs3gw.common.sqlite import lock_holds
from rs3gw.monitoring import disk_metrics, process_metrics, rule_metrics, task_metrics
from rs3gw.monitoring.link_and_node_states import link_facts
from rs3gw.notifications import status as notifications
from rs3gw.storage import quota_usage
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES, largest_buckets
from rs3gw.storage.usage import tombstone_count

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
# Higher values are worse.
BREAKER_VALUES = {"closed": 0.0, "half_open": 1.0, "open": 2.0}
BUCKETS_NAMED_MAX = 1000
DEFAULT_STRATEGY = "last_write_wins"
LIVENESS_VALUES = {"alive": 1.0, "suspect": 0.5, "failed": 0.0}
overview_metrics: Slot[[], Iterable[Metric]] = Slot()


class NodeCollector(Collector):
    def collect(self) -> Iterator[Metric]:
        statuses = replication.lanes_overview()
        yield from overview_metrics()
        yield from _cluster_metrics()
        yield from _peer_metrics()
        yield from _replication_metrics(replication.summarise_lanes(statuses))
        yield from _link_metrics(statuses)
        yield from rule_metrics.collect()
        yield from _conflict_metrics()
        yield from _maintenance_metrics(statuses)
        yield from _healing_metrics()
        yield from backup_metrics.collect()
        yield from disk_metrics.collect()
        yield from _storage_class_metrics()
        yield from _flow_control_metrics()
        yield from _bucket_metrics()
        yield from _quota_metrics()
        yield from _write_lock_metrics()
        yield from notifications.metrics()
        yield from task_metrics.collect()
        yield from process_metrics.collect()


def render_metrics() -> bytes:
    """Return the metrics from the database, then those of the web processes."""
    return generate_latest(NodeCollector())


def _write_lock_metrics() -> Iterator[Metric]:
    # PostgreSQL has no lock for the whole database.
    if lock := getattr(connection, "writer_lock", None):
        counts, seconds = lock_holds.read(lock.path)
        bounds = [*map(str, lock_holds.BOUNDS_SECONDS), "+Inf"]
        yield HistogramMetricFamily(
            "rs3gw_write_lock_held_seconds",
            "How long a transaction that changed rows held SQLite's write lock; holds over 0.5 s "
            "are logged. Absent on PostgreSQL.",
            buckets=list(zip(bounds, accumulate(counts), strict=True)),
            sum_value=seconds,
        )


def _gauge(name: str, text: str, value: float) -> Metric:
    return GaugeMetricFamily(name, text, value=value)


def _gauge_family(name: str, text: str, *labels: str) -> GaugeMetricFamily:
    """Return a family without values: `add_metric` adds one for each set of labels."""
    return GaugeMetricFamily(name, text, labels=labels)


def _counter(name: str, text: str, value: float) -> Metric:
    return CounterMetricFamily(name, text, value=value)


def _counter_family(name: str, text: str, *labels: str) -> CounterMetricFamily:
    return CounterMetricFamily(name, text, labels=labels)


def _bucket_metrics() -> Iterator[Metric]:
    served = Bucket.objects.filter(state__in=SERVED_STATES).count()
    yield _gauge("rs3gw_buckets", "Buckets that are served.", served)
    objects = _gauge_family(
        "rs3gw_bucket_objects", "Objects when last counted, for the 1000 largest buckets.", "bucket"
    )
    size = _gauge_family(
        "rs3gw_bucket_size_bytes", "Bytes of all versions, for the 1000 largest buckets.", "bucket"
    )
    for name, object_count, size_bytes in largest_buckets(BUCKETS_NAMED_MAX):
        objects.add_metric([name], object_count)
        size.add_metric([name], size_bytes)
    yield from (objects, size)


def _quota_metrics() -> Iterator[Metric]:
    labels = ["kind", "name"]
    size = _gauge_family("rs3gw_quota_bytes", "Quota of a bucket or account in bytes.", *labels)
    objects = _gauge_family(
        "rs3gw_quota_objects", "Quota of a bucket or account in objects.", *labels
    )
    used = _gauge_family("rs3gw_quota_used_ratio", "Used part of the quota.", *labels)
    for usage in quota_usage.all_quotas():
        owner = [usage.kind, usage.name]
        if usage.quota.size_bytes:
            size.add_metric(owner, usage.quota.size_bytes)
        if usage.quota.objects:
            objects.add_metric(owner, usage.quota.objects)
        used.add_metric(owner, usage.used_ratio)
    yield from (size, objects, used)


def _peer_metrics() -> Iterator[Metric]:
    liveness = _gauge_family(
        "rs3gw_cluster_peer_heard",
        "Another node as this one sees it: 1 up, 0.5 suspect, 0 failed.",
        "node",
    )
    reached = _gauge_family(
        "rs3gw_cluster_peer_reached", "1 when the last heartbeat was answered.", "node"
    )
    seconds = _gauge_family(
        "rs3gw_cluster_peer_round_trip_seconds",
        "How long a heartbeat took; at most a minute old.",
        "node",
    )
    for row in cluster.peer_views():
        liveness.add_metric([row.node_id], LIVENESS_VALUES[row.liveness])
        reached.add_metric([row.node_id], float(row.reaches))
        seconds.add_metric([row.node_id], row.rtt_ms / 1000)
    yield from (liveness, reached, seconds)


def _cluster_metrics() -> Iterator[Metric]:
    yield _gauge(
        "rs3gw_disk_used_ratio",
        "How full the data directory is, or all disks together if they are fuller; from 0 to 1.",
        disk_space.fullest_fraction(),
    )
    yield _gauge(
        "rs3gw_node_unconfirmed",
        "1 while this node was restored or copied and is not confirmed.",
        float(not node_confirmation.is_confirmed()),
    )
    nodes = _gauge_family(
        "rs3gw_cluster_nodes_total",
        "Nodes of the region: starting, joining, active, leaving or failed.",
        "state",
    )
    for state, count in cluster.node_counts().items():
        nodes.add_metric([state], count)
    yield nodes
    yield _gauge(
        "rs3gw_cluster_quorum_available",
        "1 when enough nodes can be reached for a quorum write.",
        float(cluster.is_quorum_available()),
    )
    yield _gauge(
        "rs3gw_cluster_certificate_expiry_seconds",
        "When this node's certificate for the cluster port expires, as Unix time; 0 without one.",
        certificates.expiry_seconds(),
    )
    yield _gauge(
        "rs3gw_cluster_quorum_size", "Nodes that count for a majority.", cluster.quorum_size()
    )


def _replication_metrics(stats: replication.ReplicationStats) -> Iterator[Metric]:
    yield _counter(
        "rs3gw_replication_events", "Events delivered to a node or region.", stats.events_replicated
    )
    yield _gauge(
        "rs3gw_replication_lag_seconds",
        "Age of the oldest change that has not arrived, over all lanes; 0 if nothing waits.",
        stats.lag.max_seconds,
    )
    yield _gauge(
        "rs3gw_replication_lag_average_seconds",
        "Mean age over all lanes.",
        stats.lag.average_seconds,
    )
    yield _gauge(
        "rs3gw_replication_lag_p95_seconds",
        "Age that 95 % of the lanes do not exceed.",
        stats.lag.p95_seconds,
    )
    yield _gauge(
        "rs3gw_replication_bandwidth_bytes_per_sec",
        "Bytes per second that all lanes copy now.",
        stats.bandwidth_bytes_per_second,
    )
    yield _counter(
        "rs3gw_replication_bytes", "Bytes delivered by all lanes.", replication.delivered_bytes()
    )
    yield _gauge(
        "rs3gw_replication_pending_bytes", "Bytes waiting to be sent.", stats.bytes_pending
    )


def _link_metrics(statuses: Sequence[replication.LaneStatus]) -> Iterator[Metric]:
    labels = ["kind", "destination"]
    pending = _gauge_family(
        "rs3gw_replication_events_pending", "Events that have not arrived.", *labels
    )
    parked = _gauge_family(
        "rs3gw_replication_events_parked", "Parked events that need an operator.", *labels
    )
    lag = _gauge_family(
        "rs3gw_replication_link_lag_seconds", "Age of the oldest waiting event.", *labels
    )
    paused = _gauge_family(
        "rs3gw_replication_link_paused", "1 when a lane of the link is paused.", *labels
    )
    rate = _gauge_family(
        "rs3gw_replication_link_bytes_per_second",
        "Bytes per second that the link copies now.",
        *labels,
    )
    throttled = _counter_family(
        "rs3gw_replication_throttled_seconds",
        "Time that transfers waited for bandwidth limits.",
        *labels,
    )
    waited: defaultdict[tuple[str, str], float] = defaultdict(float)
    for status in statuses:
        lane = status.lane
        waited[lane.destination_kind, lane.destination] += lane.throttled_seconds
    for link in link_facts(statuses):
        rate.add_metric(link.key, link.rate_bytes_per_second)
        throttled.add_metric(link.key, waited[link.key])
        pending.add_metric(link.key, link.waiting)
        parked.add_metric(link.key, link.parked)
        lag.add_metric(link.key, link.lag_seconds)
        paused.add_metric(link.key, link.lanes_paused > 0 or link.is_region_paused)
    yield from (pending, parked, lag, paused, rate, throttled)


def _failover_metrics() -> Iterator[Metric]:
    held = Bucket.objects.filter(state__in=SERVED_STATES).exclude(writes_held_for="")
    yield _gauge(
        "rs3gw_buckets_held",
        "Buckets that refuse writes because they have another main region.",
        held.count(),
    )
    failed = _gauge_family("rs3gw_drill_failed", "1 if the last drill failed.", "destination")
    rpo = _gauge_family("rs3gw_drill_rpo_seconds", "RPO of the last drill.", "destination")
    rto = _gauge_family("rs3gw_drill_rto_seconds", "RTO of the last drill.", "destination")
    for region, drill in drills.latest().items():
        failed.add_metric([region], float(drill.state == drills.FAILED))
        if drill.rpo_seconds is not None and drill.rto_seconds is not None:
            rpo.add_metric([region], drill.rpo_seconds)
            rto.add_metric([region], drill.rto_seconds)
    yield from (failed, rpo, rto)


def _maintenance_metrics(statuses: Sequence[replication.LaneStatus]) -> Iterator[Metric]:
    yield _gauge(
        "rs3gw_cluster_evicted",
        "Members that were away for too long and must join again.",
        len(failures.evicted_nodes()),
    )
    yield _gauge(
        "rs3gw_alert_channels_failing",
        "Channels to which alerts cannot be sent.",
        len(failing_channels()),
    )
    yield _gauge(
        "rs3gw_quarantined_objects",
        "Objects in quarantine that wait for a decision.",
        failures.quarantined_count(),
    )
    yield from _failover_metrics()
    yield _gauge(
        "rs3gw_held_deletes",
        "Deletes of other regions that wait for a decision in this region.",
        failures.held_deletes(),
    )
    yield _gauge(
        "rs3gw_kept_deletes_bytes",
        "Size of the deleted objects that this region keeps for an undo.",
        wave_registers.kept_bytes(),
    )
    yield _gauge(
        "rs3gw_replication_targets_missed",
        "Rules for which a change has waited for longer than their RPO target.",
        len(rpo_targets.missed_targets()),
    )
    yield _gauge(
        "rs3gw_replication_lanes_resync",
        "Lanes to regions that need a new copy.",
        sum(status.lane.state == "resync" for status in statuses),
    )
    yield _gauge(
        "rs3gw_tombstones",
        "Records of deletes that are still kept.",
        tombstone_count(),
    )
    yield _gauge(
        "rs3gw_tombstones_held",
        "1 while no tombstone may be removed: a node is joining, down, or has changes in transit.",
        float(bool(failures.tombstone_retention_reason())),
    )
    removed = _counter_family(
        "rs3gw_upkeep_removed",
        "Database rows removed: tombstones, attributes, buckets, revisions or deliveries.",
        "kind",
    )
    for kind, total in sorted(failures.purged_row_counts().items()):
        removed.add_metric([kind], total)
    yield removed


def _conflict_metrics() -> Iterator[Metric]:
    counts = replication.conflict_counts() or {DEFAULT_STRATEGY: (0, 0, 0)}
    detected = _counter_family("rs3gw_conflicts", "Conflicts detected on this node.", "strategy")
    for strategy, (count, _, _) in sorted(counts.items()):
        detected.add_metric([strategy], count)
    yield detected
    yield _gauge(
        "rs3gw_conflicts_open",
        "Conflicts in the region that wait for a person.",
        failures.open_conflicts().count,
    )
    yield _gauge(
        "rs3gw_conflicts_hiding_writes",
        "Open conflicts of conditional writes, or of an expiry with tags or locks.",
        failures.set_aside_writes(),
    )
    resolved = sum(done for _, done, _ in counts.values())
    yield _counter("rs3gw_conflicts_resolved", "Conflicts that were resolved.", resolved)
    errors = sum(failed for _, _, failed in counts.values())
    yield _counter("rs3gw_conflict_resolver_errors", "Resolvers that failed.", errors)


def _flow_control_metrics() -> Iterator[Metric]:
    states = _gauge_family(
        "rs3gw_breaker_state",
        "0: changes are sent; 1: the destination is tested; 2: nothing is sent after failures."
        " The traffic is 'data', or 'control' for what writers wait for.",
        "kind",
        "destination",
        "traffic",
    )
    for link, state in sorted(failures.breaker_states().items()):
        states.add_metric(list(link), BREAKER_VALUES[state])
    yield states
    waiting = member_backlog.current()
    yield _gauge(
        "rs3gw_backlog_age_seconds",
        "Age of the oldest change that another node of the region lacks.",
        waiting.age_seconds,
    )
    yield _gauge(
        "rs3gw_backlog_events", "Changes that the member furthest behind lacks.", waiting.events
    )


def _healing_metrics() -> Iterator[Metric]:
    state = body_health.summary()
    missing = state.missing
    yield _gauge(
        "rs3gw_healing_missing_bodies",
        "Copies that this node should have and lacks.",
        missing.bodies,
    )
    yield _gauge(
        "rs3gw_healing_missing_bytes", "Bytes of the bodies to be fetched.", missing.size_bytes
    )
    yield _gauge("rs3gw_healing_lost_bodies", "Bodies that no reachable node has.", state.lost)
    yield _gauge(
        "rs3gw_healing_suspect_bodies",
        "Files of a wrong size that wait for a checksum test.",
        state.suspects,
    )
    yield _gauge("rs3gw_damaged_bodies", "Damaged bodies without a good copy here.", state.damaged)
    yield _gauge(
        "rs3gw_damaged_entries",
        "Damaged index entries of which no reachable node has a good copy.",
        state.damaged_entries,
    )
    yield _gauge(
        "rs3gw_placement_violations",
        "1 or more if there are too few nodes or zones for all copies.",
        len(state.violations),
    )
    yield _gauge(
        "rs3gw_placement_rebuild_withheld",
        "1 when copies of failed nodes are not rebuilt because this node may be cut off.",
        bool(state.withheld),
    )
    yield _gauge(
        "rs3gw_scrub_finished_timestamp_seconds",
        "When the last full scrub ended, 0 before the first.",
        body_health.last_scrub_at(),
    )
    jobs = _gauge_family(
        "rs3gw_healing_jobs",
        "Open jobs: audit, rebuild, repair, drain, scrub or tiers; running or paused.",
        "kind",
        "state",
    )
    for kind_and_state, count in body_health.open_job_counts().items():
        jobs.add_metric(kind_and_state, count)
    bodies = _counter_family(
        "rs3gw_healing_bodies", "Files fetched, sent, dropped, scrubbed, or found damaged.", "what"
    )
    size_bytes = _counter_family("rs3gw_healing_bytes", "Bytes that healing has processed.", "what")
    for name, load in body_health.healing_counts().items():
        bodies.add_metric([name], load.bodies)
        size_bytes.add_metric([name], load.size_bytes)
    yield from (jobs, bodies, size_bytes)


def _storage_class_metrics() -> Iterator[Metric]:
    size = _counter_family(
        "rs3gw_storage_class_bytes",
        "Bytes that this node has 'moved', 'read' back and 'freed'.",
        "name",
        "what",
    )
    failing = _gauge_family(
        "rs3gw_storage_class_failing", "1 while moving or deleting fails.", "name"
    )
    for name, tier in {tier.name: tier for tier in StorageClass.objects.reverse()}.items():
        failing.add_metric([name], bool(tier.problem))
        for what in ("moved", "read", "freed"):
            size.add_metric([name, what], getattr(tier, f"{what}_bytes"))
    yield from (size, failing)
