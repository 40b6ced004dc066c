"""A leaving node stays until enough others have read their copies of its bodies."""

from contextlib import suppress
from types import SimpleNamespace

import pytest

from cluster.services import leave_progress
from replication.log.errors import ControlError, WriteRefused
from replication.models import (
    HealingJob,
    JobKind,
    JobState,
)
from replication.repair.healing import leave_handover
from rs3gw.bodies import (
    body_holders,
)
from rs3gw.storage.disks import blobs
from tests.integration.healing_rounds import skip_backoff


class Progress:
    def __init__(self, seen):
        self.seen = seen

    def report(self, what, done, total):
        self.seen.append((done, total))


def test_leaving_node_transfers_its_bodies_first(region, put):
    others = region.add("node-2", "node-3", "node-4")
    written = [put(f"{number}") for number in range(5)]
    region.change("node-1", state="leaving")
    seen = []
    leave_handover.drain_and_wait(Progress(seen))
    for sha256, data, _ in written:
        assert sum(member.bodies.get(sha256) == data for member in others) == 2
    assert seen[-1] == (5, 5)
    assert HealingJob.objects.get(kind=JobKind.DRAIN).state == JobState.DONE


def test_leave_is_blocked_while_bodies_have_no_destination(region, put, monkeypatch):
    monkeypatch.setattr(leave_handover, "STALL_SECONDS_MAX", 0.5)
    (other, *_) = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    other.is_down = True
    region.change("node-1", state="leaving")
    with pytest.raises(ControlError, match=r"0 of 1 are done.*leave again"):
        leave_handover.drain_and_wait(Progress([]))
    other.is_down = False
    skip_backoff()
    leave_handover.drain_and_wait(Progress([]))
    assert other.bodies[sha256] == data


def test_leave_is_blocked_while_peers_are_unreachable(region, put, monkeypatch):
    monkeypatch.setattr(leave_handover, "STALL_SECONDS_MAX", 0.2)
    region.add("node-2", "node-3")
    put("a")
    region.change("node-1", state="leaving")
    for node_id in ("node-2", "node-3"):
        region.change(node_id, liveness="suspect")
    with pytest.raises(ControlError, match=r"on 0 of the 2 nodes"):
        leave_handover.drain_and_wait(Progress([]))


def test_leave_waits_for_the_event_of_a_body_that_only_this_node_has(region, monkeypatch):
    monkeypatch.setattr(leave_handover, "STALL_SECONDS_MAX", 0.5)
    (other, _), part = region.add("node-2", "node-3"), blobs.stage([bytes(50_000)])
    part.install()
    other.referenced = {part.sha256_hex}
    region.change("node-1", state="leaving")
    with pytest.raises(ControlError, match="leave again"):
        leave_handover.drain_and_wait(Progress([]))
    other.referenced = set()
    leave_handover.drain_and_wait(Progress([]))
    assert HealingJob.objects.get(kind=JobKind.DRAIN).state == JobState.DONE


def test_leave_skips_failed_holder_if_others_can_take_replica(region, put):
    others = region.add("node-2", "node-3", "node-4")
    sha256, data, _ = put("a")
    region.change("node-1", state="leaving")
    first = next(m for m in others if m.node_id == body_holders.holder_ids(sha256)[0])
    region.change(first.node_id, liveness="suspect")
    leave_handover.drain_and_wait(Progress([]))
    assert {m.node_id for m in others if sha256 in m.bodies} == {
        m.node_id for m in others if m is not first
    }


def test_leave_replaces_a_damaged_copy_that_a_table_counts(region, put):
    two, three = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    two.take((sha256, data))
    three.take((sha256, bytes(len(data))))
    region.change("node-1", state="leaving")
    leave_handover.drain_and_wait(Progress([]))
    assert three.bodies[sha256] == data


def test_leaving_node_hands_over_each_write_that_it_accepts(region, put):
    others, accepted = region.add("node-2", "node-3"), []
    leave_progress.get_or_create_run("")
    region.change("node-1", state="leaving")

    def write(*_):
        with suppress(WriteRefused):
            accepted.append(put(f"{len(accepted)}")[0])

    leave_handover.drain_and_wait(SimpleNamespace(report=write))
    assert accepted and all(member.bodies.keys() >= set(accepted) for member in others)
    with pytest.raises(WriteRefused, match="is leaving its region"):
        put("late")
