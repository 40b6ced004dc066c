"""Bodies move to their holders; a replica is dropped only when enough others exist."""

import pytest

from cluster.services.hooks import node_state_changed
from replication.bodies import body_holders, body_reads
from replication.bodies.core.body_placement import BodyAction
from replication.jobs import controls
from replication.jobs.turns import Turn, run_time_slice
from replication.log.errors import ControlError
from replication.log.sending.worker_wakeup import TASK_HEAL
from replication.models import DropMark, HealingItem, HealingJob, JobKind, JobState
from replication.repair.healing import (
    body_checks,
    fetch_and_rebalance,
    healing_jobs,
    leave_handover,
)
from rs3gw.common import clock, identity
from rs3gw.storage import multipart_parts, rows
from rs3gw.storage.core.objects import ObjectHeaders
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import BodyLost, BodyMissing
from rs3gw.storage.models import InlineBody, MultipartUpload
from tests.integration.replication.repair.healing.region import Member


def place_bodies(monkeypatch, *, others=()):
    """Let every body belong here, or only to these others."""
    names = list(others) or ["node-1", "node-2"]
    for module in (
        "replication.repair.healing.body_checks",
        "replication.repair.healing.fetch_and_rebalance",
        "replication.bodies.body_reads",
    ):
        monkeypatch.setattr(f"{module}.holder_ids", lambda _: names)


def run(kind=JobKind.AUDIT):
    job = healing_jobs.start_body_scan(kind, "test", body_holders.current_plan())
    run_time_slice(job, seconds_max=10)
    job.refresh_from_db()
    return job


class Progress:
    def __init__(self, seen):
        self.seen = seen

    def report(self, what, done, total):
        self.seen.append((done, total))


def lose(sha256):
    blobs.file_path(sha256).unlink()


def test_missing_body_is_fetched_from_peer(region, put, monkeypatch):
    place_bodies(monkeypatch)
    _, third = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    third.take((sha256, data))
    lose(sha256)
    job = run()
    assert blobs.file_path(sha256).read_bytes() == data
    assert (job.state, job.moved_bodies, job.moved_bytes) == ("done", 1, len(data))
    assert job.done_bodies == job.total_bodies == 1
    assert not HealingItem.objects.exists()


def test_missing_inline_body_is_fetched_from_peer(region, put, monkeypatch):
    (other,) = region.add("node-2")
    sha256, data, _ = put("a", 100)
    other.take((sha256, data))
    InlineBody.objects.all().delete()
    run()
    assert rows.read_inline(sha256) == data


def test_body_with_wrong_hash_is_never_installed(region, put, monkeypatch):
    place_bodies(monkeypatch)
    liar, honest = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    liar.take((sha256, bytes(len(data))))
    lose(sha256)
    run()
    assert not body_locations.confirm(sha256)
    item = HealingItem.objects.get()
    assert "do not match the hash" in item.last_error
    honest.take((sha256, data))
    HealingItem.objects.update(next_attempt_at=clock.utcnow())
    run_time_slice(HealingJob.objects.get())
    assert blobs.file_path(sha256).read_bytes() == data
    assert list(data_folder().incoming.glob("*")) == []


def test_least_replicated_body_is_fetched_first(region, put, monkeypatch):
    place_bodies(monkeypatch)
    one, two = region.add("node-2", "node-3")
    common, rare = put("common"), put("rare")
    one.take(common[:2], rare[:2])
    two.take(common[:2])
    lose(common[0])
    lose(rare[0])
    two.asked = one.asked
    run(JobKind.REBUILD)
    fetched = [name for path in one.asked for name in (common[0], rare[0]) if name in path]
    assert fetched == [rare[0], common[0]]


def test_misplaced_replica_is_transferred_and_dropped(region, put, monkeypatch):
    place_bodies(monkeypatch, others=["node-2", "node-3"])
    two, three = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    three.take((sha256, data))
    job = run()
    assert two.bodies[sha256] == data
    assert not body_locations.confirm(sha256)
    assert (job.moved_bodies, job.dropped_bodies) == (1, 1)
    assert not DropMark.objects.exists()


@pytest.mark.parametrize("trouble", ["down", "unsure", "few", "young", "upload"])
def test_replica_is_kept_until_enough_holders_confirm(
    region, put, bucket, monkeypatch, settings, trouble
):
    place_bodies(monkeypatch, others=["node-2", "node-3"])
    two, three = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    two.take((sha256, data))
    three.take((sha256, data))
    if trouble == "down":
        three.is_down = True
    elif trouble == "unsure":
        three.holds_for_good = False
    elif trouble == "few":
        settings.RS3GW_REPLICATION_FACTOR = 3
    elif trouble == "young":
        settings.RS3GW_BLOB_GRACE_SECONDS = clock.now() + 3600
    else:
        new = multipart_parts.NewUpload(key="k", headers=ObjectHeaders())
        upload = multipart_parts.create_upload(bucket=bucket, new=new)
        body = blobs.stage([data])
        multipart_parts.put_part(upload=upload, number=1, body=body)
    run()
    assert blobs.file_path(sha256).read_bytes() == data
    MultipartUpload.objects.all().delete()


def test_replica_is_kept_until_a_holder_has_an_intact_copy(region, put, monkeypatch):
    place_bodies(monkeypatch, others=["node-2", "node-3"])
    two, three = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    two.take((sha256, bytes(len(data))))
    three.take((sha256, bytes(len(data))))
    run()
    assert blobs.file_path(sha256).read_bytes() == data
    three.take((sha256, data))
    run()
    assert not body_locations.confirm(sha256)


def test_replica_rewritten_during_drop_is_kept(region, put, monkeypatch, settings):
    place_bodies(monkeypatch, others=["node-2", "node-3"])
    settings.RS3GW_BLOB_GRACE_SECONDS = 60.0
    two, three = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    two.take((sha256, data))
    three.take((sha256, data))
    three.on_ask = blobs.stage([data]).install
    run()
    assert blobs.file_path(sha256).read_bytes() == data


def test_replica_is_marked_for_removal_before_final_check_with_holders(region, put, monkeypatch):
    place_bodies(monkeypatch, others=["node-2", "node-3"])
    two, three = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    two.take((sha256, data))
    three.take((sha256, data))
    marks = []
    three.on_ask = lambda: marks.append(DropMark.objects.filter(sha256=sha256).exists())
    run()
    assert marks == [False, True]


def test_placement_excludes_leaving_and_long_failed_members(region, settings):
    settings.RS3GW_REBUILD_AFTER_SECONDS = 60.0
    region.add("node-2", "node-3", "node-4")
    sha256 = "0" * 64
    assert len(body_holders.current_plan().holders(sha256, 0)) == 4
    region.change("node-2", state="leaving")
    long_ago = clock.from_ms(clock.now_ms() - 61_000)
    region.change("node-3", liveness="failed", state_changed_at=long_ago)
    assert sorted(body_holders.current_plan().holders(sha256, 0)) == ["node-1", "node-4"]
    assert body_holders.current_plan().given_up == ("node-3",)
    region.change("node-4", liveness="failed", state_changed_at=long_ago)
    assert body_holders.current_plan().given_up == ()
    assert "possible partition" in body_holders.current_plan().withheld


def test_leaving_node_transfers_its_bodies_first(region, put):
    others = region.add("node-2", "node-3", "node-4")
    written = [put(f"{number}") for number in range(5)]
    region.change("node-1", state="leaving")
    seen = []
    leave_handover.drain_and_wait(Progress(seen))
    for sha256, data, _ in written:
        assert sum(member.bodies.get(sha256) == data for member in others) == 2
    assert seen[-1] == (5, 5)
    assert HealingJob.objects.get().state == JobState.DONE


def test_leave_is_blocked_while_bodies_have_no_destination(region, put, monkeypatch):
    monkeypatch.setattr(leave_handover, "STALL_SECONDS_MAX", 0.5)
    monkeypatch.setattr(leave_handover, "RETRY_SECONDS", 0.05)
    (other, *_) = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    other.is_down = True
    region.change("node-1", state="leaving")
    with pytest.raises(ControlError, match=r"0 of 1 are done.*leave again"):
        leave_handover.drain_and_wait(Progress([]))
    other.is_down = False
    leave_handover.drain_and_wait(Progress([]))
    assert other.bodies[sha256] == data


def test_leave_is_blocked_while_peers_are_unreachable(region, put, monkeypatch):
    monkeypatch.setattr(leave_handover, "STALL_SECONDS_MAX", 0.2)
    monkeypatch.setattr(leave_handover, "RETRY_SECONDS", 0.05)
    region.add("node-2", "node-3")
    put("a")
    region.change("node-1", state="leaving")
    for node_id in ("node-2", "node-3"):
        region.change(node_id, liveness="suspect")
    with pytest.raises(ControlError, match=r"on 0 of the 2 nodes"):
        leave_handover.drain_and_wait(Progress([]))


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


def test_read_skips_recently_failed_holder(region, put, monkeypatch):
    place_bodies(monkeypatch, others=["node-2", "node-3"])
    monkeypatch.setattr(
        "replication.bodies.body_holders.holder_ids", lambda _: ["node-2", "node-3"]
    )
    two, three = region.add("node-2", "node-3")
    sha256, data, entry = put("a")
    lose(sha256)
    three.take((sha256, data))
    two.is_down = True
    assert b"".join(body_reads.open_body(entry)) == data
    two.is_down = False
    two.take((sha256, data))
    assert b"".join(body_reads.open_body(entry, 10, 20)) == data[10:30]
    assert two.asked == []
    assert isinstance(two, Member)


def test_body_is_lost_only_when_every_member_reports_it_missing(region, put):
    two, _ = region.add("node-2", "node-3")
    sha256, _, entry = put("a")
    lose(sha256)
    with pytest.raises(BodyLost):
        list(body_reads.open_body(entry))
    two.is_down = True
    with pytest.raises(BodyMissing) as caught:
        list(body_reads.open_body(entry))
    assert not isinstance(caught.value, BodyLost)


def test_job_can_be_paused_resumed_from_checkpoint_and_cancelled(region, put):
    for number in range(3):
        put(f"{number}")
    walk_rows, body_checks.PAGE_ROWS = body_checks.PAGE_ROWS, 1
    try:
        job = healing_jobs.start_body_scan(JobKind.AUDIT, "test", body_holders.current_plan())
        turn = Turn.take(job)
        assert Turn.take(job) is None
        assert body_checks._check_page(turn, is_urgent=False)
        controls.pause(job, author="olga")
        turn.save()
        assert not turn.should_continue()
        turn.release()
        assert Turn.take(job) is None
        with pytest.raises(ControlError, match="paused"):
            controls.pause(job, author="olga")
        controls.resume(job, author="olga")
        assert job.done_bodies == 1
        run_time_slice(job)
        job.refresh_from_db()
        assert (job.state, job.done_bodies) == (JobState.DONE, 3)
        with pytest.raises(ControlError, match="done"):
            controls.cancel(job, author="olga")
    finally:
        body_checks.PAGE_ROWS = walk_rows


def test_healing_starts_automatically_and_on_membership_change(region, put, settings):
    for _ in range(2):
        healing_jobs.heal_round()
    assert [job.reason for job in HealingJob.objects.all()] == ["first check of all objects"]
    region.add("node-2")
    for _ in range(3):
        healing_jobs.heal_round()
    reasons = [job.reason for job in HealingJob.objects.order_by("id")]
    assert reasons[1:] == ["the nodes that store objects have changed"]
    assert body_checks.required_action(blobs.EMPTY_SHA256, 0) == BodyAction.KEEP


def test_heal_round_returns_whether_to_continue_immediately(region, put):
    put("a")
    region.add("node-2")
    healing_jobs.heal_round()
    assert not healing_jobs.heal_round()
    region.add("node-3")
    assert healing_jobs.heal_round()
    job = healing_jobs.start_body_scan(JobKind.AUDIT, "test", body_holders.current_plan())
    assert run_time_slice(job, seconds_max=0)
    assert not run_time_slice(job)


def test_transfer_results_are_committed_in_batches(region, put, monkeypatch):
    place_bodies(monkeypatch)
    (other,) = region.add("node-2")
    written = [put(f"{number}")[:2] for number in range(20)]
    other.take(*written)
    for sha256, _ in written:
        lose(sha256)
    commits, commit = [], fetch_and_rebalance.commit.run
    monkeypatch.setattr(
        fetch_and_rebalance.commit, "run", lambda change: commits.append(1) or commit(change)
    )
    monkeypatch.setattr(fetch_and_rebalance, "POLL_SECONDS", 60.0)
    assert run().moved_bodies == 20
    # One notes what is missing, and one what came of it.
    assert len(commits) == 2
    assert all(body_locations.confirm(sha256) for sha256, _ in written)


def test_joining_triggers_healing_task(region, monkeypatch):
    called = []
    monkeypatch.setattr(
        healing_jobs.current_app, "send_task", lambda name, **_: called.append(name)
    )
    own = identity.load().node_id
    for node_id, new in (("node-2", "active"), (own, "joining")):
        node_state_changed(node_id, new)
    assert TASK_HEAL not in called
    node_state_changed(own, "active")
    assert TASK_HEAL in called
