"""The job of a rotation: wraps each version of a key again. It touches no object."""

from replication.jobs.turns import Turn
from replication.models import CopyJob, JobState
from rs3gw.common.errors import Rs3gwError
from rs3gw.kms import key_secrets, services, stored_keys


def work(turn: Turn[CopyJob]) -> None:
    job = turn.job
    while turn.should_continue() and (key := stored_keys.by_id(job.key)):
        version = min((one for one in key.versions if one > job.cursor_key), default="")
        if not version:
            problem = f"Versions that stay as they were: {job.left}. {job.last_error}"
            state = JobState.FAILED if job.left else JobState.DONE
            turn.finish(problem if job.left else "", state)
            return
        try:
            services.store_secrets(key_secrets.rewrapped(key, version), "")
            job.done_objects += 1
        except Rs3gwError as error:
            turn.set_error(error.message)
            if error.retryable:
                return
            job.left += 1
        job.cursor_key, job.total_objects = version, len(key.versions)
        turn.save()
