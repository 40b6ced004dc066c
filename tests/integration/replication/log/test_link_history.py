"""Link history: samples are written once a minute, rolled up, and deleted when old."""

from datetime import timedelta

import pytest

from replication.core.link_figures import LinkStats
from replication.log.status import lane_counters, link_samples, selectors
from replication.models import Lane, LinkSample, NodeSample, ReplicationEventRecord, Span
from rs3gw.common import clock, process_state
from rs3gw.storage.clock_shards import init_clock

pytestmark = pytest.mark.django_db


@pytest.fixture
def lanes(settings):
    init_clock()
    now = clock.utcnow()
    ReplicationEventRecord.objects.bulk_create(
        ReplicationEventRecord(
            shard=0,
            position=10 + number,
            actor=77,
            seq=10 + number,
            hlc=clock.now_ms() << 16,
            event_id=f"event-{number}",
            kind="put_object",
            origin_node="node-1",
            origin_region="us-east-1",
            bucket="photos",
            key=str(number),
            body_size_bytes=100 + number,
            created_at=now - timedelta(seconds=100 - number),
        )
        for number in range(10)
    )
    names = {"done": 19, "near": 17, "far": 12, "lost": 0}
    return {
        name: Lane.objects.create(destination_kind="member", destination=name, cursor=cursor)
        for name, cursor in names.items()
    }


@pytest.mark.usefixtures("lasting_caches")
def test_lane_overview_counts_pending_events_in_few_queries(lanes, django_assert_max_num_queries):
    with django_assert_max_num_queries(7):
        found = {status.lane.destination: status for status in selectors.lanes_overview()}
    assert {name: status.pending for name, status in found.items()} == {
        "done": 0,
        "near": 2,
        "far": 7,
        "lost": 10,
    }
    assert found["near"].pending_bytes == 108 + 109
    assert found["lost"].pending_bytes == sum(range(100, 110))
    assert found["done"].lag_seconds == 0
    assert found["far"].lag_seconds == pytest.approx(97, abs=5)


def test_size_of_large_backlog_is_read_from_last_link_sample(lanes):
    def far():
        found = selectors.lanes_overview(events_read_max=5)
        return next(status for status in found if status.lane.destination == "far")

    assert (far().pending, far().pending_bytes) == (7, 0)
    link_samples.write_samples()
    assert far().pending_bytes == sum(range(103, 110))


def test_link_samples_are_written_once_a_minute(lanes):
    lane_counters.record_delivery_ages(lanes["near"].pk, [1.0] * 50 + [8.0] * 50)
    assert link_samples.write_samples()
    assert not link_samples.write_samples()
    near = LinkSample.objects.get(destination="near")
    assert (near.waiting, near.waiting_bytes) == (2, 217)
    assert near.p50_seconds == pytest.approx(1, rel=0.05)
    assert near.p95_seconds == pytest.approx(8, rel=0.05)
    whole = NodeSample.objects.get()
    assert whole.waiting == 19
    assert whole.oldest_seconds == pytest.approx(100, abs=5)


def test_minute_samples_roll_up_into_quarter_hours_and_expire(lanes):
    begin = link_samples.span_start(clock.utcnow(), 900) - timedelta(days=2)
    for minute in (0, 1, 14, 15, 40, 60):
        Lane.objects.filter(destination="near").update(cursor=17 - minute // 15)
        assert link_samples.write_samples(begin + timedelta(minutes=minute))
    quarters = NodeSample.objects.filter(span=Span.QUARTER).order_by("at")
    assert [(row.at - begin).total_seconds() / 60 for row in quarters] == [0, 15, 30]
    near = LinkSample.objects.filter(span=Span.QUARTER, destination="near").order_by("at")
    assert [row.waiting for row in near] == [2, 3, 4]
    link_samples.write_samples()
    assert NodeSample.objects.filter(span=Span.MINUTE).count() == 1
    # The last quarter was put together too, before its minutes went.
    assert NodeSample.objects.filter(span=Span.QUARTER).count() == 4


def sample_minutes(last, count):
    """Sample each minute until `last`; nothing waits after the first one."""
    for number in reversed(range(count)):
        assert link_samples.write_samples(last - timedelta(minutes=number))
        Lane.objects.update(cursor=19)


@pytest.mark.parametrize(("seconds", "steps"), [(600, 11), (4 * 3600, 3)])
def test_quiet_minutes_get_no_rows_and_leave_no_gap(lanes, seconds, steps):
    sample_minutes(clock.utcnow(), 35)
    history = link_samples.read_history(seconds)

    assert NodeSample.objects.count() == 1
    assert None not in [*history.whole[-steps:], *history.links["member", "far"][-steps:]]
    assert history.whole[-1] == LinkStats()
    assert clock.utcnow() - link_samples.last_sample().at < timedelta(minutes=2)


def test_downtime_after_quiet_minutes_stays_a_gap(lanes):
    sample_minutes(clock.utcnow() - timedelta(minutes=5), 3)
    link_samples.write_samples()
    process_state.reset()

    filled = "".join("-" if one is None else "x" for one in link_samples.read_history(600).whole)
    assert filled.strip("-") in {"xxx----x", "xxx-----x"}
