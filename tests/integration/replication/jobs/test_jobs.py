"""A job of any kind keeps its position, has one worker at a time, and reports its errors."""

import pytest

from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.jobs.turns import JobHandler, Turn, kinds, run_time_slice
from replication.log.errors import ControlError
from replication.models import CopyJob, HealingJob
from rs3gw.common import clock

KEYS = [f"k{number}" for number in range(5)]


def count_keys(turn):
    """Work on one key a turn, as a job with many keys does with each page."""
    job = turn.job
    left = [key for key in KEYS if key > job.cursor_key]
    if left:
        job.cursor_key, job.total_objects = left[0], len(KEYS)
        job.done_objects += 1
        turn.save()
    else:
        turn.finish()


@pytest.fixture
def job(region, one_shard, monkeypatch):
    """A job of a kind that has nothing but the function that does it."""
    monkeypatch.setitem(kinds, "resync", JobHandler(work=count_keys))
    return controls.start(JobSpec(kind="resync", bucket="photos"), "asked for", author="olga")


def test_job_progresses_step_by_step_until_done(job):
    assert (job.name, str(job)) == ("resync:photos", "Copy what a region missed: photos")
    for done in range(1, len(KEYS) + 1):
        run_time_slice(job)
        assert (job.state, job.done_objects, job.percent) == ("running", done, min(99, 20 * done))
    run_time_slice(job)
    assert (job.state, job.percent, job.seconds_left) == ("done", 100, None)
    with pytest.raises(ControlError, match="done"):
        controls.pause(job, author="olga")


def test_only_one_process_works_on_a_job(job):
    turn = Turn.take(CopyJob.objects.get())
    assert Turn.take(job) is None
    turn.release()
    assert Turn.take(job) is not None
    # What was killed is taken over when its lease has run out.
    CopyJob.objects.update(lease_until=clock.utcnow())
    assert Turn.take(job) is not None


def test_job_of_killed_process_is_taken_over_when_its_lease_ends(job, monkeypatch):
    Turn.take(CopyJob.objects.get())
    monkeypatch.setattr(
        clock, "sleep", lambda _: CopyJob.objects.update(lease_until=clock.utcnow())
    )
    assert Turn.take_over(job).should_continue()
    assert job.state == "running"


def test_paused_job_is_not_taken_over(job):
    controls.pause(job, author="ann")
    assert Turn.take_over(job) is None
    assert job.state == "paused"


def test_taking_over_gives_up_if_the_lease_does_not_end(job, monkeypatch):
    Turn.take(CopyJob.objects.get())
    monkeypatch.setattr(CopyJob, "LEASE_SECONDS", 0.0)
    with pytest.raises(ControlError, match="Another process holds the job"):
        Turn.take_over(job)


def test_progress_saved_after_pause_is_kept(job):
    turn = Turn.take(CopyJob.objects.get())
    controls.pause(job, author="ann")
    turn.job.cursor_key = "k3"
    turn.save()
    assert not turn.should_continue()
    turn.release()
    job.refresh_from_db()
    assert (job.state, job.changed_by, job.cursor_key) == ("paused", "ann", "k3")
    assert not run_time_slice(job)
    controls.resume(job, author="ann")
    run_time_slice(job)
    assert job.cursor_key == "k4"


def test_stale_worker_cannot_modify_restarted_job(job):
    turn = Turn.take(CopyJob.objects.get())
    again = controls.start(JobSpec(kind="resync", bucket="photos"), "once more", restart=True)
    turn.job.cursor_key = "k3"
    turn.finish()
    turn.release()
    again.refresh_from_db()
    assert (again.run, again.state, again.cursor_key) == (2, "running", "")


@pytest.mark.parametrize(("ends", "state"), [(False, "running"), (True, "failed")])
def test_job_records_its_last_error(db, monkeypatch, ends, state):
    def fail(turn):
        raise ControlError("The disk is full.")

    monkeypatch.setitem(kinds, "audit", JobHandler(work=fail, ends_on_error=ends))
    job = HealingJob.objects.create(kind="audit", started_at=clock.utcnow())
    run_time_slice(job)
    assert (job.state, job.last_error) == (state, "The disk is full.")
