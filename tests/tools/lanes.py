"""Runs lists of commands side by side, and goes on where an earlier run has stopped."""

import hashlib
import json
import shutil
import subprocess
import time
from typing import NamedTuple

from tests.helpers.source_files import ROOT


class Job(NamedTuple):
    """A command, and the name under which its output and its result are kept."""

    name: str
    command: list[str]


def run(lanes, folder, code=None):
    """Run the jobs that have not passed yet, and return the names of those that fail.

    Args:
        lanes: Lists of jobs. The jobs of a list run one after the other.
        folder: Gets the output of each job, and a record of the jobs that have passed. Once all
            have passed, the folder is deleted, so that the next run begins anew.
        code: Identifies the code under test; by default a hash of the checkout.
    """
    code = code or _hash_of_checkout()
    folder.mkdir(exist_ok=True)
    record, began_at = folder / "passed.json", time.monotonic()
    passed, failed = json.loads(record.read_text()) if record.exists() else {}, []
    count = sum(map(len, lanes))
    left = [[job for job in lane if job.name not in passed] for lane in lanes]
    say(f"{sum(map(len, left))} parts to run. Their output goes to {folder}.")
    for ended in _as_they_end(left, folder):
        minutes = (time.monotonic() - ended.began_at) / 60
        if ended.process.returncode:
            failed.append(ended.name)
            outcome = f"FAILED, see {ended.log}"
        else:
            passed[ended.name] = {"code": code, "minutes": minutes}
            record.with_suffix(".new").write_text(json.dumps(passed, indent=1))
            record.with_suffix(".new").replace(record)
            outcome = f"passed: {_last_line(ended.log)}"
        say(f"{len(passed) + len(failed)} of {count}, {minutes:.1f} min: {ended.name} {outcome}")
    say(f"This run took {(time.monotonic() - began_at) / 60:.0f} minutes.")
    if earlier := sum(result["code"] != code for result in passed.values()):
        say(f"{earlier} parts ran before the last change of the code. A release needs them anew.")
    if not failed:
        shutil.rmtree(folder)
    return failed


def log_of(name, folder):
    """Return the file that has the output of a job."""
    return folder / f"{name}.log"


def say(text):
    print(text, flush=True)  # noqa: T201


class _RunningJob:
    """Starts the first job of a lane, and remembers the rest of the lane."""

    def __init__(self, lane, folder):
        job, *self.rest = lane
        self.name, self.began_at = job.name, time.monotonic()
        self.log = log_of(job.name, folder)
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                job.command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )


def _as_they_end(lanes, folder):
    running = [_RunningJob(lane, folder) for lane in lanes if lane]
    while running:
        time.sleep(0.1)
        for ended in [job for job in running if job.process.poll() is not None]:
            running.remove(ended)
            yield ended
            if ended.rest:
                running.append(_RunningJob(ended.rest, folder))


def _last_line(log):
    return log.read_text(errors="replace").strip().rpartition("\n")[2]


def _hash_of_checkout():
    asked = ("rev-parse", "HEAD^{tree}"), ("diff", "HEAD")
    answers = (subprocess.check_output(["git", *words], cwd=ROOT) for words in asked)
    return hashlib.sha256(b"".join(answers)).hexdigest()
