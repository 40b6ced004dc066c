"""Run jobs that verify the copy at an S3 endpoint."""

from replication.core.job_state import JobSpec
from replication.jobs import controls, turns
from replication.models import CopyJob


def work(name):
    job = CopyJob.objects.get(name=name)
    for _ in range(20):
        turns.run_time_slice(job)
        if job.state != "running" or job.last_error:
            break
    assert job.last_error == ""
    return job


def verify(*, repairs=False):
    order = JobSpec(kind="verify", region="far", is_dry_run=not repairs)
    return work(controls.start(order, "asked for").name)
