"""A job that has ended is green only if it did what it was started for."""

import pytest

from replication.jobs import turns
from replication.models import Comparison, CopyJob, HealingJob
from rs3gw.command_line.terminal_views import VIEWS
from rs3gw.common import clock
from tests.integration.s3.in_process import client_of_views


@pytest.fixture
def s3(node):
    client = client_of_views()
    client.create_bucket(Bucket="photos", ObjectLockEnabledForBucket=True)
    client.put_object(Bucket="photos", Key="trip/a", Body=b"a")
    return client


def wait_for_next_millisecond():
    now_ms = clock.now_ms()
    while clock.now_ms() <= now_ms + 1:
        clock.sleep(0.001)


def start(console, path, **fields):
    answer = console.post(f"/api/buckets/photos/{path}/", fields, "application/json").json()
    assert answer["outcome"] == ""
    return CopyJob.objects.get(name=answer["name"])


def assert_ends_as(console, job, outcome, chip, why=""):
    turns.run_time_slice(job)
    told = console.get(f"/api/jobs/{job.name}/").json()
    assert (told["state"], told["outcome"]) == ("done", outcome)
    work = console.get("/api/work").json()
    assert work[0]["outcome"] == outcome
    for page in (f"buckets/job/?name={job.name}", "work/", "replication/copyjob/"):
        text = console.get(f"/admin/{page}").text
        assert chip in text and why in text, page
    state = "done" if outcome == "complete" else outcome.replace("_", " ")
    for view, answer in (("jobs", [told]), ("jobs show", told), ("work", work)):
        assert state in " ".join(VIEWS[view](answer)), view


@pytest.mark.parametrize(
    ("path", "more"), [("empty", {}), ("delete-objects", {}), ("move", {"to_prefix": "old/"})]
)
def test_job_with_a_wrong_prefix_says_that_it_did_nothing(console, s3, path, more):
    job = start(console, path, prefix="/trip/", **more)
    assert_ends_as(console, job, "nothing_done", 'warn">Nothing done', "no such objects")
    assert_ends_as(console, start(console, path, prefix="trip/", **more), "complete", 'ok">Done')


def test_restore_that_finds_nothing_says_so(console, s3):
    job = start(console, "restore", since=clock.utcnow().isoformat())
    assert_ends_as(console, job, "nothing_done", 'warn">Nothing done', "nothing to restore")


def test_restore_that_only_deletes_newer_objects_is_complete(console, s3):
    as_of = clock.utcnow().isoformat()
    wait_for_next_millisecond()
    s3.put_object(Bucket="photos", Key="new", Body=b"a")
    job = start(console, "restore", as_of=as_of, delete_newer=True)
    assert_ends_as(console, job, "complete", 'ok">Done')
    assert s3.list_objects_v2(Bucket="photos")["KeyCount"] == 1


def test_emptying_that_leaves_a_locked_version_is_incomplete(console, s3):
    s3.put_object_legal_hold(Bucket="photos", Key="trip/a", LegalHold={"Status": "ON"})
    assert_ends_as(console, start(console, "empty"), "incomplete", 'warn">Incomplete', "1 locked")


@pytest.mark.parametrize(("path", "more"), [("delete-objects", {}), ("move", {"to_prefix": "o/"})])
def test_job_lists_an_object_that_changed_after_its_start(console, s3, path, more):
    job = start(console, path, prefix="trip/", **more)
    wait_for_next_millisecond()
    s3.put_object(Bucket="photos", Key="trip/a", Body=b"newer")
    assert_ends_as(console, job, "incomplete", 'warn">Incomplete', "skipped: 1")
    assert (job.left, job.sample[0]["key"]) == (0, "trip/a")
    assert s3.get_object(Bucket="photos", Key="trip/a")["Body"].read() == b"newer"


@pytest.mark.parametrize(
    ("model", "fields", "outcome"),
    [
        (
            CopyJob,
            {"kind": "restore", "options": {"backup": "b"}, "done_objects": 9},
            "nothing_done",
        ),
        (CopyJob, {"kind": "import"}, "nothing_done"),
        (CopyJob, {"kind": "verify", "changed_by": "olga"}, "nothing_done"),
        (CopyJob, {"kind": "verify", "left": 1}, "differences_left"),
        (CopyJob, {"kind": "verify", "differing": 1, "repaired": 1}, "complete"),
        (CopyJob, {"kind": "backfill"}, "complete"),
        (CopyJob, {"kind": "empty"}, "complete"),
        (CopyJob, {"kind": "rewrap", "left": 1}, "incomplete"),
        (HealingJob, {"kind": "rebuild", "last_error": "Objects are lost."}, "incomplete"),
        (HealingJob, {"kind": "scrub", "damaged_bodies": 1}, "damage_found"),
        (Comparison, {"is_control_equal": False}, "differences_left"),
    ],
)
def test_outcome_follows_from_the_stored_progress(model, fields, outcome):
    job = model(state="done", **fields)
    assert (job.outcome, job.status_tone == "ok") == (outcome, outcome == "complete")
