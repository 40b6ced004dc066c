"""The delivery log has few lines, and each change can be found in them."""

import pytest

from replication.core.events import ReplicationEvent
from replication.log.core.batch_results import BatchOutcome, ParkPlan, RetryPlan
from replication.log.event_log import LogEntry
from replication.log.sending import deliveries
from replication.models import Lane
from rs3gw.common import clock
from rs3gw.common.logs import request_ids
from rs3gw.common.vector_clock import VectorClock

LANE = Lane(destination_kind="region", destination="eu-west-1", shard=2)


def entry(position):
    request_ids.begin()
    event = ReplicationEvent.put_object(bucket="photos", key=f"k{position}", etag="", size=0)
    stamp = {"actor": 512, "seq": position, "hlc": 1, "context": VectorClock()}
    event = event.stamped(**stamp, event_id=request_ids.new_event_id())
    request_ids.end()
    return LogEntry(position, 2, position, event)


@pytest.fixture
def lines(caplog):
    """Write what became of some changes, and return the fields of the lines."""

    def write(count, **settled):
        chosen = [entry(position) for position in range(1, count + 1)]
        plain = {"cursor": count, "acked": (), "retry": (), "parked": ()}
        with caplog.at_level("INFO", "replication.log.sending.deliveries"):
            caplog.clear()
            deliveries.log_sent(
                LANE, dict(enumerate(chosen, 1)), BatchOutcome(**plain | settled), clock.monotonic()
            )
        requests = [request_ids.request_id_of_event(one.event.event_id) for one in chosen]
        return requests, [(record.message, record.fields) for record in caplog.records]

    return write


def test_large_batch_is_logged_completely_in_bounded_lines(lines):
    requests, found = lines(250, acked=tuple(range(1, 251)))
    assert [known["dots"] for _, known in found] == [
        ["512.1-100"],
        ["512.101-200"],
        ["512.201-250"],
    ]
    assert [one for _, known in found for one in known["requests"]] == requests
    assert {message for message, _ in found} == {"delivered"}


def test_undelivered_changes_are_logged_by_cause(lines):
    parked = [ParkPlan(n, f"parked clock_skew: {n} s ahead") for n in (1, 2)]
    parked += [ParkPlan(3, "parked no_bucket: photos")]
    requests, found = lines(3, parked=tuple(parked))
    skew, bucket = [known for _, known in found]
    assert (skew["cause"], skew["dots"], skew["requests"]) == (
        "clock_skew",
        ["512.1-2"],
        requests[:2],
    )
    assert (bucket["cause"], bucket["key"], bucket["outcome"]) == ("no_bucket", "k3", "parked")


def test_only_first_failure_of_a_change_is_logged(lines):
    retry = (
        RetryPlan(1, 1, 0.0, "retry database_busy"),
        RetryPlan(2, 2, 0.0, "retry database_busy"),
        RetryPlan(3, 1, 0.0, "unfinished 5 of 7 bytes"),
    )
    requests, found = lines(3, retry=retry)
    assert [known["requests"] for _, known in found] == [requests[:1]]


def test_errors_mode_logs_only_failures(lines, settings):
    settings.RS3GW_ACCESS_LOG = "errors"
    _, found = lines(2, acked=(1,), parked=(ParkPlan(2, "parked other"),))
    assert [message for message, _ in found] == ["not delivered"]
