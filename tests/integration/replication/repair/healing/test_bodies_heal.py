"""A node fetches the bodies that it should have, the least protected first."""

import pytest

from replication.jobs import controls
from replication.log.errors import ControlError
from replication.models import (
    BodySweep,
    HealingItem,
    HealingJob,
    JobKind,
    JobState,
)
from replication.repair.healing import audits, healing_jobs
from rs3gw.bodies import (
    body_holders,
    body_queue,
    body_reads,
    copy_counts,
    member_room,
)
from rs3gw.bodies.census import sweeps
from rs3gw.bodies.core.body_placement import Load
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.common import clock
from rs3gw.storage import rows
from rs3gw.storage.disks import blobs, body_locations
from rs3gw.storage.disks.body_folders import data_folder
from rs3gw.storage.errors import BodyLost, BodyMissing
from rs3gw.storage.models import BodyLocation, InlineBody
from tests.integration.healing_rounds import audit, skip_backoff
from tests.integration.replication.repair.healing.region import lose


def lose_and_notice(sha256):
    lose(sha256)
    assert body_locations.confirm(sha256) is None


def give_up(region, node_id):
    region.change(node_id, liveness="failed", state_changed_at=clock.from_ms(1000))


def test_audit_fetches_a_file_that_was_deleted_by_hand(region, put, place):
    place(1, 2, 3)
    _, third = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    third.take((sha256, data))
    region.settle()
    lose(sha256)
    job = audit()
    assert blobs.file_path(sha256).read_bytes() == data
    assert (job.state, job.moved_bodies, job.moved_bytes) == ("done", 1, len(data))
    assert job.done_bodies == job.total_bodies == 1
    assert not HealingItem.objects.exists()


def test_missing_inline_body_is_fetched_from_peer(region, put):
    (other,) = region.add("node-2")
    sha256, data, _ = put("a", 100)
    other.take((sha256, data))
    other.wrong_table = {}
    InlineBody.objects.all().delete()
    audit()
    assert rows.read_inline(sha256) == data


def test_body_with_wrong_hash_is_never_installed(region, put, place):
    place(1, 2, 3)
    liar, honest = region.add("node-2", "node-3")
    sha256, data, _ = put("a")
    liar.take((sha256, bytes(len(data))))
    lose_and_notice(sha256)
    region.settle()
    assert not blobs.file_path(sha256).exists()
    assert "do not match the hash" in HealingItem.objects.get().last_error
    honest.take((sha256, data))
    region.settle()
    assert blobs.file_path(sha256).read_bytes() == data
    assert list(data_folder().incoming.glob("*")) == []


def test_lost_body_is_fetched_when_a_member_reports_it(region, put):
    (other,) = region.add("node-2")
    sha256, data, _ = put("a")
    region.settle()
    lose_and_notice(sha256)
    for _ in range(body_queue.ATTEMPTS_MAX):
        skip_backoff()
        region.settle()
    repair = HealingJob.objects.get(kind=JobKind.REPAIR)
    assert (repair.state, body_queue.lost_items().count()) == ("done", 1)
    assert "without a copy" in repair.last_error
    other.take((sha256, data))
    region.settle()
    assert blobs.file_path(sha256).read_bytes() == data


def test_first_copy_of_a_new_write_is_no_repair(region, put):
    (other,) = region.add("node-2")
    region.settle()
    sha256, data, _ = put("a")
    other.take((sha256, data))
    lose_and_notice(sha256)
    region.settle()
    assert blobs.file_path(sha256).read_bytes() == data
    assert not HealingJob.objects.filter(kind=JobKind.REPAIR).exists()


def test_only_copy_is_found_again_when_the_table_has_lost_its_row(region, put):
    put("a")
    region.settle()
    BodyLocation.objects.all().delete()
    region.settle()
    assert copy_counts.groups() == {frozenset({"node-1"}): Load(1, 50_000)}


def test_known_damage_comes_first_and_then_the_least_protected(region, put, place, settings):
    settings.RS3GW_REPLICATION_FACTOR = 3
    one, two = region.add("node-2", "node-3")
    common, rare, damaged = put("common"), put("rare"), put("damaged")
    one.take(common[:2], rare[:2], damaged[:2])
    two.take(common[:2], damaged[:2])
    region.settle()
    lose_and_notice(common[0])
    lose_and_notice(rare[0])
    blobs.file_path(damaged[0]).write_bytes(b"cut")
    body_queue.report_damage(damaged[0], len(damaged[1]), "it is too short")
    two.slow_disks = [""]
    region.settle()
    wanted = [damaged[0], rare[0], common[0]]
    assert [name for path in one.asked for name in wanted if name in path] == wanted


def test_paused_audit_keeps_its_place_and_does_not_hold_up_a_repair(region, put, monkeypatch):
    monkeypatch.setattr(sweeps, "PAGE_ROWS", 1)
    (other,) = region.add("node-2")
    written = sorted(put(f"{number}")[:2] for number in range(3))
    other.take(*written)
    region.settle()
    job = audits.start("test")
    healing_jobs.count_round(seconds_max=0)
    controls.pause(job, author="olga")
    lose_and_notice(written[0][0])
    region.settle()
    assert blobs.file_path(written[0][0]).exists()
    controls.resume(job, author="olga")
    assert job.done_bodies == 1
    region.settle()
    job.refresh_from_db()
    assert (job.state, job.done_bodies) == (JobState.DONE, 3)
    with pytest.raises(ControlError, match="done"):
        controls.cancel(job, author="olga")


def test_regular_audit_checks_all_files_when_its_sample_lacks_some(region, put, monkeypatch):
    monkeypatch.setattr(audits, "SAMPLE_BODIES", 2)
    (other,) = region.add("node-2")
    written = dict(put(f"{number}")[:2] for number in range(6))
    other.take(*written.items())
    region.settle()
    for sha256 in written:
        lose(sha256)
    BodySweep.objects.filter(name=audits.SAMPLE).update(basis="0")
    region.settle()
    assert {name: blobs.file_path(name).read_bytes() for name in written} == written


@pytest.fixture
def elsewhere(region, put, place):
    """Store ten bodies on node-2 and node-3, for which this node is the stand-in."""
    place(2, 3, 1)
    members = region.add("node-2", "node-3")
    written = dict(put(f"{number}")[:2] for number in range(10))
    for member in members:
        member.take(*written.items())
    region.settle()
    assert not BodyLocation.objects.exists()
    return members


def test_stand_in_fetches_for_a_full_holder_but_not_for_an_emptied_one(region, elsewhere, rooms):
    elsewhere[1].bodies.clear()
    region.settle()
    assert not BodyLocation.objects.exists()
    rooms["node-3"] = Room(0, 10**9)
    region.settle()
    assert copy_counts.groups() == {frozenset({"node-1", "node-2"}): Load(10, 500_000)}


def test_rebuild_stops_before_this_node_is_full(region, elsewhere, monkeypatch):
    def room_of(_):
        return Room(700_000 - 50_000 * BodyLocation.objects.count(), 10_000_000)

    monkeypatch.setattr(member_room, "room_of", room_of)
    give_up(region, "node-3")
    region.settle()
    assert BodyLocation.objects.count() == 4
    rebuild = HealingJob.objects.get(kind=JobKind.REBUILD)
    assert (rebuild.outcome, "room" in rebuild.last_error) == ("incomplete", True)
    monkeypatch.setattr(member_room, "room_of", lambda _: UNLIMITED)
    region.settle()
    assert BodyLocation.objects.count() == 10


def test_cancelled_rebuild_waits_for_the_next_audit(region, elsewhere):
    give_up(region, "node-3")
    healing_jobs.count_round()
    rebuild = HealingJob.objects.get(kind=JobKind.REBUILD)
    assert (rebuild.total_bodies, rebuild.given_up) == (10, ["node-3"])
    controls.cancel(rebuild, author="olga")
    region.settle()
    assert not BodyLocation.objects.exists()
    assert audit().moved_bodies == 10


def test_jobs_start_by_themselves_at_first_and_when_the_members_change(region, put):
    put("a")
    region.settle()
    region.add("node-2")
    region.settle()
    assert list(HealingJob.objects.order_by("id").values_list("reason", "state")) == [
        (audits.FIRST, "done"),
        ("the nodes that store objects have changed", "done"),
    ]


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


def test_read_skips_recently_failed_holder(region, put, place):
    place(2, 3, 1)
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
