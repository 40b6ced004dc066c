"""Takes over the drives of a `Recording`, and compares the answers at each stage."""

import random
import shutil

from replication.models import JobKind
from rs3gw.importing.buckets import fetch_on_read
from rs3gw.importing.drives import takeover_status
from rs3gw.importing.drives.takeover_status import Stage
from rs3gw.importing.minio.volume_survey import Refused
from tests.integration.importing.minio.oracle.layouts import Ending
from tests.integration.importing.minio.oracle.mismatches import explain, find_mismatches
from tests.integration.importing.minio.oracle.questions import Kind
from tests.integration.replication.import_steps import run_import


class TakeoverDiffers(AssertionError):
    """The node has not behaved like MinIO. The message says where, and how to see it again."""

    def __init__(self, recording, stage, details):
        seed, layout = recording.seed, recording.session.layout
        replay = f"Replay it with `make test-part PART=takeovers SEED={seed}`."
        super().__init__(f"Seed {seed} ({layout}), {stage}: {details}\n{replay}")


def check_takeover(takeover, recording):
    """Raise `TakeoverDiffers` unless the node answers like MinIO at every stage."""
    rng = random.Random(f"takeover {recording.seed}")
    takeover.use(recording.session.minio)
    if recording.session.layout.ending is Ending.MISSING:
        _check_without_a_drive(takeover, recording, rng)
    takeover.start()
    _compare(recording, "before the copy", _about_some_keys(recording, rng))
    jobs = takeover_status.jobs()
    for job in rng.sample(jobs, len(jobs) // 2):
        run_import(job)
    fetch_on_read.forget()
    _compare(recording, "during the copy", _about_some_keys(recording, rng))
    jobs = takeover.copy()
    if takeover_status.open_job(JobKind.RECHECK):
        takeover.check()
    if (status := takeover_status.current()).stage is not Stage.DONE:
        left = {bucket: job.sample for bucket, job in jobs.items() if job.sample}
        details = f"there is no all-clear, but {status.headline!r}. The imports name {left}."
        raise TakeoverDiffers(recording, "after the copy", details)
    _compare(recording, "after the copy", recording.answers)
    if (removal := takeover.remove_files()).state != "done":
        details = f"it ends as {removal.state}: {removal.last_error}"
        raise TakeoverDiffers(recording, "in the removal of MinIO's files", details)
    _compare(recording, "after the removal of MinIO's files", recording.answers)
    for drive in takeover.drives:
        shutil.rmtree(drive)
    takeover.start()
    _compare(recording, "without MinIO's drives", recording.answers)


def _about_some_keys(recording, rng):
    """Return the answers about buckets, and about a drawn share of the keys.

    A read makes the node copy a small object at once. The other keys are left to the import.
    """
    share = rng.choice([0.2, 0.5, 1])
    chosen = {place for place in recording.session.versions if rng.random() < share}
    return [
        (question, answer)
        for question, answer in recording.answers
        if (request := question.request).method != "GET"
        or not request.key
        or (request.bucket, request.key) in chosen
    ]


def _compare(recording, stage, answers):
    if mismatches := find_mismatches(recording, answers):
        raise TakeoverDiffers(recording, stage, explain(recording, mismatches))


def _check_without_a_drive(takeover, recording, rng):
    """Start and copy while a healthy drive is not mounted, and then bring that drive back.

    The node may refuse to start, and may fail to serve objects. It must not serve other bytes, let
    more users in, or give the all-clear while anything differs.
    """
    weak_drives, stage = recording.session.layout.weak_drives, "while a drive is missing"
    drive = rng.choice([one for at, one in enumerate(takeover.drives) if at not in weak_drives])
    unmounted = drive.rename(drive.with_suffix(".unmounted"))
    drive.mkdir()
    try:
        takeover.start()
    except Refused:
        pass
    else:
        mismatches = find_mismatches(recording, _about_some_keys(recording, rng))
        takeover.copy()
        mismatches += (after_copy := find_mismatches(recording, recording.answers))
        if harmful := list(filter(_is_harmful, mismatches)):
            raise TakeoverDiffers(recording, stage, explain(recording, harmful))
        if after_copy and takeover_status.current().stage is Stage.DONE:
            details = f"the node gives the all-clear, but {explain(recording, after_copy)}"
            raise TakeoverDiffers(recording, stage, details)
    drive.rmdir()
    unmounted.rename(drive)


def _is_harmful(mismatch):
    """Return whether the node has served something else than MinIO, instead of failing."""
    if mismatch.question.kind is Kind.ACCESS:
        # As in S3, a user who may list a bucket gets 404 instead of 403 for what is not there.
        is_absent = mismatch.ours.get("code") in ("NoSuchKey", "NoSuchVersion")
        return bool(mismatch.ours.get("is allowed")) and not is_absent
    return "body" in mismatch.ours and "body" in mismatch.fields
