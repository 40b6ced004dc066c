"""A body that does not match its hash is never served; it is quarantined and replaced."""

import errno
import json
from datetime import timedelta
from io import StringIO

import pytest
from django.contrib.auth import get_user_model

from cluster import selectors
from cluster.models import Node
from replication.jobs import controls
from replication.jobs.turns import Turn, run_time_slice
from replication.log.writes import object_writes
from replication.models import DamagedBody, DropMark, HealingItem, HealingJob, JobState
from replication.repair.healing import (
    audits,
    body_health,
    file_scrub,
    healing_jobs,
    scrub,
    scrub_jobs,
)
from replication.repair.peer_views import body_inventory
from rs3gw.bodies import body_holders, body_reads
from rs3gw.bodies.steps import checks
from rs3gw.common import clock
from rs3gw.storage import rows
from rs3gw.storage.disks import (
    blind_periods,
    blobs,
    body_locations,
    body_upkeep,
    disk_priority,
    file_sums,
    location_fill,
    unknown_files,
)
from rs3gw.storage.errors import BodyLost, BodyMissing
from rs3gw.storage.models import BodyLocation, ClockShard, InlineBody, ObjectVersion
from tests.helpers.command_lines import CommandFailed, call_rs3gw
from tests.integration.healing_rounds import settle


@pytest.fixture(autouse=True)
def _hurried(settings):
    settings.RS3GW_SCRUB_TRANQUILITY = 0


def corrupt_file(sha256, change):
    path = blobs.file_path(sha256)
    data = bytearray(path.read_bytes())
    change(data)
    path.write_bytes(data)


def flip(data):
    data[100] ^= 1


def cut(data):
    del data[1000:]


def lengthen(data):
    data += b"more"


@pytest.mark.parametrize("change", [cut, lengthen])
def test_file_of_a_wrong_size_is_never_served_and_is_replaced(region, put, change):
    (other,) = region.add("node-2")
    sha256, data, entry = put("a")
    corrupt_file(sha256, change)
    assert body_reads.local_file(entry, 0, len(data)) is None
    with pytest.raises(BodyLost) as caught:
        list(body_reads.open_body(entry))
    assert caught.value.code == "InternalError"
    other.take((sha256, data))
    assert b"".join(body_reads.open_body(entry)) == data
    assert HealingItem.objects.get().kind == "check"
    settle()
    assert blobs.file_path(sha256).read_bytes() == data
    row = DamagedBody.objects.get()
    assert row.repaired_at is not None
    assert (body_upkeep.quarantine_directory().parent / row.path).exists()
    assert not HealingItem.objects.exists()


@pytest.mark.parametrize("start", [0, 700, 4000])
def test_corrupt_byte_in_file_is_never_served(region, put, start):
    (other,) = region.add("node-2")
    sha256, data, entry = put("a")
    with body_reads.local_file(entry, 0, len(data)) as file:
        assert file.read() == data
    corrupt_file(sha256, flip)
    assert body_reads.local_file(entry, start, 1000) is None
    with pytest.raises(BodyLost):
        list(body_reads.open_body(entry, start, 1000))
    other.take((sha256, data))
    assert b"".join(body_reads.open_body(entry, start, 1000)) == data[start : start + 1000]
    settle()
    assert blobs.file_path(sha256).read_bytes() == data


def test_unreadable_file_is_kept_until_replica_is_available(region, put):
    sha256, data, entry = put("a")
    path = blobs.file_path(sha256)
    path.unlink()
    # Opening it fails, as on a disk with an error.
    path.mkdir()
    with pytest.raises(BodyLost):
        list(body_reads.open_body(entry))
    settle()
    assert path.is_dir()
    assert not DamagedBody.objects.exists()
    (other,) = region.add("node-2")
    other.take((sha256, data))
    assert b"".join(body_reads.open_body(entry)) == data
    settle()
    assert path.read_bytes() == data


def test_failed_read_continues_from_another_replica(region, put, monkeypatch):
    (other,) = region.add("node-2")
    sha256, data, entry = put("a")
    other.take((sha256, data))

    def fail_half_way(file, name, start, length):
        with file:
            yield data[start : start + 1000]
            raise OSError(errno.EIO, "Input/output error")

    monkeypatch.setattr(file_sums, "read_range", fail_half_way)
    assert b"".join(body_reads.open_body(entry, 500, 5000)) == data[500:5500]
    assert HealingItem.objects.get().kind == "check"


def test_standalone_node_raises_and_reports_lost_body(region, put):
    sha256, _, entry = put("a")
    corrupt_file(sha256, flip)
    run_scrub()
    assert not body_locations.confirm(sha256)
    with pytest.raises(BodyLost):
        list(body_reads.open_body(entry))
    settle()
    assert body_health.summary().damaged == 1
    assert body_health.summary().missing.bodies == 1
    assert DamagedBody.objects.get().repaired_at is None


def run_scrub():
    job = scrub_jobs.start_scrub("test")
    run_time_slice(job)
    job.refresh_from_db()
    return job


def test_scrub_quarantines_only_corrupt_files_and_rows(region, put):
    (other,) = region.add("node-2")
    written = [put("small", 100), put("rotten"), put("sound"), put("rotten too")]
    other.take(*(body[:2] for body in written))
    corrupt_file(written[1][0], flip)
    corrupt_file(written[3][0], flip)
    InlineBody.objects.filter(sha256=written[0][0]).update(data=b"x" * 100)
    job = run_scrub()
    assert (job.state, job.done_bodies, job.damaged_bodies) == (JobState.DONE, 4, 3)
    assert job.total_bodies == 4
    assert blobs.file_path(written[2][0]).read_bytes() == written[2][1]
    assert rows.read_inline(written[0][0]) is None
    assert HealingItem.objects.filter(kind="fetch").count() == 3
    settle()
    for sha256, data, entry in written:
        assert b"".join(body_reads.read_body_range(sha256, len(data), 0, len(data))) == data
        assert b"".join(body_reads.open_body(entry)) == data
    assert DamagedBody.objects.filter(repaired_at__isnull=True).count() == 0
    assert body_health.healing_counts()["damaged"].bodies == 3
    assert body_health.last_scrub_at() > 0


def test_damaged_unknown_file_stays_in_quarantine_until_it_is_released(region, put, monkeypatch):
    monkeypatch.setattr(scrub, "QUARANTINE_RETENTION_SECONDS", -60)
    sha256, _, _ = put("a")
    corrupt_file(sha256, flip)
    ObjectVersion.objects.all().delete()
    ClockShard.objects.update(hlc=0)
    blind_periods.open_period()
    location_fill.finish()
    run_scrub()
    run_scrub()
    assert list(body_upkeep.quarantine_directory().glob(f"{sha256}*"))
    unknown_files.release_all()
    run_scrub()
    assert not list(body_upkeep.quarantine_directory().glob(f"{sha256}*"))


def test_quarantined_file_without_a_record_goes_once_no_object_needs_it(region, put, monkeypatch):
    sha256, _, _ = put("a")
    corrupt_file(sha256, flip)
    run_scrub()
    DamagedBody.objects.all().delete()
    monkeypatch.setattr(scrub, "QUARANTINE_RETENTION_SECONDS", -60)
    run_scrub()
    assert list(body_upkeep.quarantine_directory().glob(f"{sha256}*"))
    ObjectVersion.objects.all().delete()
    run_scrub()
    assert not list(body_upkeep.quarantine_directory().glob(f"{sha256}*"))


@pytest.fixture
def on_read(monkeypatch):
    """Call a function with the name of each file that the scrub reads."""
    verify = body_upkeep.verify_in_folder

    def install(function):
        def read(folder, name):
            function(name)
            return verify(folder, name)

        monkeypatch.setattr(body_upkeep, "verify_in_folder", read)

    monkeypatch.setattr(file_scrub, "POLL_SECONDS", 0)
    return install


def test_scrub_resumes_from_checkpoint_of_former_release(region, put, on_read):
    names, seen = sorted(put(f"{number}")[0] for number in range(4)), []
    job = scrub_jobs.start_scrub("test")
    HealingJob.objects.update(cursor=f"file:{names[1]}")
    on_read(seen.append)
    run_time_slice(job)
    assert seen == names[1:]


def test_scrub_that_is_paused_after_each_file_reads_all_once(region, put, on_read):
    names, seen = sorted(put(f"{number}", 17_000)[0] for number in range(40)), []
    assert len({name[:2] for name in names}) < len(names)
    job = scrub_jobs.start_scrub("test")
    on_read(lambda name: (seen.append(name), controls.pause(job, author="ann")))
    for count in range(1, len(names) + 1):
        scrub_jobs.scrub_round()
        controls.resume(job, author="ann")
        assert job.done_bodies == count
    scrub_jobs.scrub_round()
    job.refresh_from_db()
    assert job.state == "done"
    assert seen == sorted(names, key=lambda name: (name[:2], blobs.file_path(name).stat().st_ino))


def test_scrub_finds_bodies_that_have_vanished_or_have_no_row(region, put):
    (other,) = region.add("node-2")
    small, large, unrecorded = put("small", 100), put("large"), put("unrecorded")
    other.take(small[:2], large[:2])
    settle()
    InlineBody.objects.all().delete()
    blobs.file_path(large[0]).unlink()
    BodyLocation.objects.filter(sha256=unrecorded[0]).delete()
    unused = blobs.stage([b"unused"])
    rows.upsert_inline(unused.sha256_hex, unused.inline)
    run_scrub()
    assert BodyLocation.objects.get().sha256 == unrecorded[0]
    settle()
    assert InlineBody.objects.get().sha256 == small[0]
    assert blobs.file_path(large[0]).read_bytes() == large[1]


def test_file_replaced_during_scrub_is_not_quarantined(region, put):
    sha256, data, _ = put("a")
    corrupt_file(sha256, flip)
    reading = body_upkeep.verify_file(sha256)
    assert reading.problem
    blobs.stage([data]).install()
    assert not checks.quarantine(sha256, reading)
    assert blobs.file_path(sha256).read_bytes() == data
    assert not DamagedBody.objects.exists()


def test_intact_file_is_kept_when_row_has_wrong_size(region, put):
    sha256, data, _ = put("a")
    with pytest.raises(BodyMissing):
        list(body_reads.read_body_range(sha256, len(data) + 1, 0, 1))
    settle()
    assert blobs.file_path(sha256).read_bytes() == data
    assert not DamagedBody.objects.exists()


@pytest.mark.parametrize(("age_days", "pause_seconds"), [(0, 3), (6, 0)])
def test_scrub_sleeps_in_proportion_to_its_work_unless_it_is_late(
    region, put, on_read, settings, monkeypatch, age_days, pause_seconds
):
    settings.RS3GW_SCRUB_TRANQUILITY = 3
    put("a")
    job, seen, rested = scrub_jobs.start_scrub("test"), [], []
    HealingJob.objects.update(started_at=clock.utcnow() - timedelta(days=age_days))
    on_read(seen.append)
    monkeypatch.setattr(file_scrub, "POLL_SECONDS", 0.5)
    monkeypatch.setattr(disk_priority, "is_busy", lambda _: False)
    monkeypatch.setattr(clock, "monotonic", lambda: len(seen))
    monkeypatch.setattr(clock, "sleep", rested.append)
    assert file_scrub.read_disk(job.pk, "data")
    assert sum(rested) == pause_seconds


def test_scrub_command_runs_immediately_and_reports(region, put):
    sha256, _, _ = put("a")
    corrupt_file(sha256, flip)
    out = StringIO()
    call_rs3gw("scrub", "--now", "--json", stdout=out)
    found = json.loads(out.getvalue())
    assert (found["state"], found["done_bodies"], found["damaged_bodies"]) == ("done", 1, 1)
    out = StringIO()
    call_rs3gw("scrub", stdout=out)
    assert "is running: 0 of 0 files read" in out.getvalue()


def test_scrub_command_takes_over_from_worker_and_keeps_its_findings(region, put, monkeypatch):
    corrupt_file(put("large")[0], flip)
    put("small", 100)
    InlineBody.objects.update(data=b"damaged")
    job = scrub_jobs.start_scrub(file_scrub.REGULAR_SCRUB)
    file_scrub.read_disk(job.pk, "data")
    worker = Turn.take(job)

    def worker_reads_small_bodies(_):
        with monkeypatch.context() as patch:
            patch.setattr(worker, "should_continue", lambda: worker.job.done_bodies < 2)
            scrub.run_scrub(worker)
        worker.save()
        assert worker.is_halted()
        worker.release()

    monkeypatch.setattr(clock, "sleep", worker_reads_small_bodies)
    out = StringIO()
    call_rs3gw("scrub", "--now", "--json", stdout=out)
    found = json.loads(out.getvalue())
    assert (found["id"], found["state"]) == (worker.job.pk, "done")
    assert (found["done_bodies"], found["damaged_bodies"]) == (2, 2)


def test_body_inventory_does_not_confirm_missing_or_soon_deleted_bodies(region, put, bucket):
    (kept, data, _), (going, _, _) = put("kept"), put("going")
    gone, _, _ = put("gone")
    unnamed, _, _ = put("unnamed")
    blobs.file_path(gone).unlink()
    object_writes.delete_object(bucket=bucket, key="unnamed")
    DropMark.objects.create(sha256=going, marked_at=clock.utcnow())
    size = len(data)
    answer = body_inventory(dict.fromkeys((kept, going, gone, unnamed), size))
    assert answer["held"] == [kept]
    assert set(answer["present"]) == {kept, going, unnamed}
    assert body_inventory({kept: size + 1}) == {"held": [], "present": []}


def test_console_shows_and_controls_healing_jobs(region, put, client):
    operator = get_user_model().objects.create_superuser("olga", password="open sesame 42")
    client.force_login(operator)
    region.add("node-2")
    put("a")
    job = audits.start("test")
    page = client.get("/admin/replication/healingjob/").content.decode()
    assert "<progress" in page
    asked = {"action": "pause", "_selected_action": [job.pk]}
    client.post("/admin/replication/healingjob/", asked)
    job.refresh_from_db()
    assert (job.state, job.changed_by) == ("paused", "olga")
    for name in ("healingjob", f"healingjob/{job.pk}/change", "healingitem", "damagedbody"):
        assert client.get(f"/admin/replication/{name}/").status_code == 200
    url = f"/api/cluster/healing/jobs/{job.pk}"
    assert client.get(url).json()["state"] == "paused"
    assert client.post(f"{url}/resume").json()["state"] == "running"
    assert client.post(f"{url}/cancel").json()["state"] == "cancelled"
    assert client.post(f"{url}/cancel").status_code == 400
    body = {"kind": "scrub"}
    made = client.post("/api/cluster/healing/jobs", body, content_type="application/json")
    assert (made.status_code, made.json()["kind"]) == (201, "scrub")
    assert client.get("/api/cluster/healing").json()["missing"] == {"bodies": 0, "size_bytes": 0}
    assert 'rs3gw_healing_jobs{kind="scrub",state="running"} 1.0' in metrics(client)


def metrics(client):
    return client.get("/metrics").content.decode()


def test_leave_preview_shows_bodies_to_move(region, put, client):
    client.force_login(get_user_model().objects.create_superuser("olga", password="sesame 42"))
    region.add("node-2", "node-3")
    written = [put(f"{number}") for number in range(6)]
    healing_jobs.count_round()
    asked = "/api/cluster/placement?node=node-1&leaving=true"
    found = client.get(asked).json()
    own = [sha256 for sha256, _, _ in written if "node-1" in body_holders.holder_ids(sha256)]
    assert 0 < len(own) < len(written)
    assert found["moved"]["bodies"] == found["before"]["node-1"]["bodies"] == len(own)
    assert found["after"]["node-1"]["bodies"] == 0
    assert {move["giver"] for move in found["moves"]} == {"node-1"}
    assert client.get("/api/cluster/placement?node=nobody&leaving=true").status_code == 400
    assert client.get("/api/cluster/placement?node=node-1").status_code == 400
    out = StringIO()
    call_rs3gw("rebalance", "--dry-run", "--leaving", "node-1", stdout=out)
    assert f"{50_000 * len(own) / 1024:.1f} KiB to move in total" in out.getvalue()
    with pytest.raises(CommandFailed, match="for --dry-run"):
        call_rs3gw("rebalance", "--leaving", "node-1")
    assert Node.objects.count() == len(selectors.members()) == 3
