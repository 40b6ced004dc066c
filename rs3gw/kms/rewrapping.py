"""The job of a rotation: wraps each version of a key again. It touches no object."""

from replication.jobs.turns import Turn
from replication.models import CopyJob, JobState
from rs3gw.common.errors import Rs3gwError
from rs3gw.kms import key_secrets, key_trials, services, stored_keys
from rs3gw.kms.stored_keys import Key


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
            if error.retryable:
                turn.set_error(error.message)
                return
            if not _is_lost_and_unused(key, version):
                turn.set_error(error.message)
                job.left += 1
        job.cursor_key, job.total_objects = version, len(key.versions)
        turn.save()


def _is_lost_and_unused(key: Key, version: str) -> bool:
    """A version that still opens must be wrapped again: a backup or another site may need it."""
    try:
        key_secrets.unwrap(key, version)
    except Rs3gwError as error:
        return not (error.retryable or key_trials.may_be_needed(key, frozenset({version})))
    return False
