"""The names and examples of the specification, in Python."""

import pytest

from cluster.core.config import ReplicationMode
from replication.core.bucket_config import BucketReplicationConfig
from replication.core.conflict import ConflictResolution, resolve
from replication.core.events import EventKind, ReplicationEvent
from replication.core.filters import ReplicationFilter
from replication.core.region import ReplicationRegion, by_priority, rendezvous_order
from replication.core.vector_clock import Causality, VectorClock
from replication.log.core.consistency_and_quorum_sizes import acks_needed
from replication.log.status.selectors import LagSummary
from rs3gw.storage.core.siblings import Sibling, Stamp

US = ReplicationRegion(id="us-east-1", endpoint="https://rs3gw-us-east.example.com", priority=1)
EU = ReplicationRegion(id="eu-west-1", endpoint="https://rs3gw-eu-west.example.com", priority=2)


def test_event_constructors_build_all_eight_event_types():
    made = [
        ReplicationEvent.put_object(
            bucket="test",
            key="file.txt",
            etag="abc123",
            size=1024,
            content_type="text/plain",
            metadata={"a": "b"},
        ),
        ReplicationEvent.delete_object(bucket="test", key="file.txt"),
        ReplicationEvent.create_bucket(bucket="test"),
        ReplicationEvent.delete_bucket(bucket="test"),
        ReplicationEvent.put_bucket_policy(bucket="test", policy="{}"),
        ReplicationEvent.delete_bucket_policy(bucket="test"),
        ReplicationEvent.put_bucket_tagging(bucket="test", tags="<Tagging/>"),
        ReplicationEvent.delete_bucket_tagging(bucket="test"),
    ]
    assert [event.kind for event in made] == list(EventKind)[:8]
    assert all(event.bucket == "test" and event.actor == 0 for event in made)
    assert made[0].payload == {
        "etag": "abc123",
        "size": 1024,
        "content_type": "text/plain",
        "metadata": {"a": "b"},
    }
    assert made[4].payload == {"policy": "{}"}
    assert made[6].payload == {"tags": "<Tagging/>"}


def test_stamped_event_has_actor_sequence_and_time():
    event = ReplicationEvent.create_bucket(bucket="test").stamped(
        actor=7, seq=1, hlc=5 << 16, context=VectorClock({7: 1}), event_id="id"
    )
    assert (event.actor, event.seq, event.created_at_ms, event.event_id) == (7, 1, 5, "id")


def test_forwarded_event_keeps_identity_and_records_its_path():
    event = ReplicationEvent(kind=EventKind.CREATE_BUCKET, actor=7, seq=1)
    passed_on = event.forwarded("a").forwarded("b")
    assert passed_on.via == ("a", "b")
    assert (passed_on.actor, passed_on.seq) == (7, 1)


def test_vector_clocks_detect_concurrent_writes():
    x = VectorClock({1: 1, 2: 0, 3: 0})
    y = VectorClock({1: 1, 2: 1, 3: 0})
    assert y.compare(x) == Causality.AFTER
    assert y.compare(x.increment(1)) == Causality.CONCURRENT


def test_bucket_config_selects_destinations_by_filter():
    config = BucketReplicationConfig(
        source_region=US,
        destination_regions=[EU],
        filter=ReplicationFilter.prefix("important/"),
        conflict_resolution=ConflictResolution.VECTOR_CLOCK_MERGE,
        compression=True,
        encryption=True,
    )
    assert config.destinations_of("important/a", {}) == (EU,)
    assert config.destinations_of("other", {}) == ()


@pytest.mark.parametrize("destinations", [[], [EU, EU], [US]])
def test_bucket_config_with_invalid_destinations_is_rejected(destinations):
    with pytest.raises(ValueError, match="region|source"):
        BucketReplicationConfig(source_region=US, destination_regions=destinations)


def test_filters_combine_as_in_the_specification():
    rule = ReplicationFilter.and_(
        [ReplicationFilter.prefix("data/"), ReplicationFilter.tags([("replicate", "true")])]
    )
    assert rule.matches("data/x", {"replicate": "true", "more": "1"})
    assert not rule.matches("data/x", {"replicate": "false"})
    assert not rule.matches("x", {"replicate": "true"})


def test_regions_are_served_by_priority_and_senders_spread_over_their_endpoints():
    assert by_priority([EU, US]) == [US, EU]
    assert EU.endpoints == (EU.endpoint,)
    many = ReplicationRegion(id="x", endpoints=("a:1", "b:2", "c:3"))
    assert many.endpoint == "a:1"
    elected = {rendezvous_order(many.endpoints, f"node-{number}")[0] for number in range(30)}
    assert elected == set(many.endpoints)


@pytest.mark.parametrize(
    "fields", [{"id": ""}, {"id": "x"}, {"id": "x", "endpoint": "a:1", "priority": 0}]
)
def test_region_with_invalid_fields_is_rejected(fields):
    with pytest.raises(ValueError, match="region"):
        ReplicationRegion(**fields)


@pytest.mark.parametrize(
    ("mode", "count", "needed"),
    [("async", 3, 1), ("quorum", 3, 2), ("quorum", 5, 3), ("quorum", 4, 3), ("sync", 3, 3)],
)
def test_required_acks_match_specification(mode, count, needed):
    assert acks_needed(ReplicationMode(mode), count) == needed


def test_custom_resolution_is_refused_without_a_resolver():
    one = Sibling(Stamp(1, 1, 1), VectorClock())
    with pytest.raises(ValueError, match="registered resolver"):
        resolve([one], ConflictResolution.CUSTOM)
    with pytest.raises(ValueError, match="nothing"):
        resolve([], ConflictResolution.LAST_WRITE_WINS)


def test_resolution_strategies_pick_first_or_last_write():
    old, new = (Sibling(Stamp(a, 1, a), VectorClock()) for a in (1, 2))
    deleted = Sibling(Stamp(3, 1, 0), VectorClock(), is_tombstone=True)
    both = [new, old, deleted]
    assert resolve(both, ConflictResolution.LAST_WRITE_WINS).winner == new
    assert resolve(both, ConflictResolution.FIRST_WRITE_WINS).winner == old
    assert resolve(both, ConflictResolution.VECTOR_CLOCK_MERGE).losers == (deleted, old)


def test_lag_summary_uses_nearest_rank_percentile():
    ages = [float(age) for age in range(1, 101)]
    assert LagSummary.of(ages) == LagSummary(50.5, 100.0, 95.0)
    assert LagSummary.of([]) == LagSummary()
    assert LagSummary.of([3.0]) == LagSummary(3.0, 3.0, 3.0)
