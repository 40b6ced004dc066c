"""Bandwidth limits apply within a request too; uses a fake clock."""

import os

import pytest

from replication.jobs import controls, turns
from replication.log.sending import drain, lanes, large_transfers, throttling
from replication.log.status import lane_counters
from replication.log.writes import bandwidth_limits
from replication.models import CopyJob, Lane
from rs3gw.common import clock
from tests.integration.replication.fake_clock import Clock
from tests.integration.replication.regions.s3_endpoints.servers import NodeServer

KIB, MIB = 1024, 2**20


def drain_all():
    lanes.ensure_lanes()
    for lane in Lane.objects.filter(destination="far"):
        drain.drain(lane.pk)


def test_throttled_large_body_does_not_block_small_changes(far, monkeypatch):
    drain_all()
    bandwidth_limits.save_limit(scope="region", name="far", bytes_per_second=50 * KIB)
    Clock(monkeypatch)
    data = os.urandom(5 * MIB)
    far.put("large", data)
    far.put("small", b"x")
    began = clock.monotonic()
    drain_all()
    assert far.read("small") == b"x"
    assert far.head("large") is None
    assert clock.monotonic() - began < 2
    # Refused before its body is sent, once, because the bucket has to be made again.
    far.client.delete_object(Bucket=far.bucket.name, Key="small")
    far.client.delete_bucket(Bucket=far.bucket.name)
    pauses = []
    monkeypatch.setattr(
        lane_counters, "count_sent", lambda _, size, waited=0.0: pauses.append(waited)
    )
    began = clock.monotonic()
    [waiting] = large_transfers.due_streams()
    large_transfers.send_stream(*waiting)
    assert large_transfers.due_streams() == []
    # moto and SeaweedFS take the body before they refuse the request.
    sent_bytes = len(data) * (1 if isinstance(far.server, NodeServer) else 2)
    # That is longer than a turn: what a server has of a single request would be lost.
    assert clock.monotonic() - began == pytest.approx(sent_bytes / (50 * KIB), rel=0.05)
    assert max(pauses) < 1
    assert far.read("large") == data


def test_halted_transfer_is_retried_without_marking_region_failed(far, monkeypatch):
    drain_all()
    far.put("large", os.urandom(20 * MIB))
    drain_all()
    monkeypatch.setattr(throttling, "is_paused", lambda *_: True)
    monkeypatch.setattr(throttling, "REFRESH_SECONDS", 0)
    [waiting] = large_transfers.due_streams()
    far.send()
    assert far.head("large") is None
    assert large_transfers.due_streams() == [waiting]
    assert far.waiting() == [("retry", "")]


def test_paused_job_stops_in_the_middle_of_an_object(connect, monkeypatch):
    far = connect("amazon")
    lanes.ensure_lanes()
    far.put("large", os.urandom(3 * MIB))
    take = throttling.meter.take

    def pause_at_first_piece(bounds, traffic, size_bytes):
        if size_bytes > 4 * KIB and CopyJob.objects.get().state == "running":
            controls.pause(CopyJob.objects.get(), author="test")
        return take(bounds, traffic, size_bytes)

    monkeypatch.setattr(throttling, "REFRESH_SECONDS", 0)
    monkeypatch.setattr(throttling.meter, "take", pause_at_first_piece)
    turns.run_time_slice(CopyJob.objects.get())
    assert list(CopyJob.objects.values_list("state", "last_error")) == [("paused", "")]
    assert far.head("large") is None
