"""Run lanes side by side, show their progress, and keep what each one printed."""

import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from tests.run.lanes import ROOT, Lane

PROGRESS_SECONDS = 30
STOP_SECONDS = 60
FILLER_NICENESS = 2
PERCENT = re.compile(r"(\d+%)\]$", re.MULTILINE)
SUMMARY = re.compile(r"^=* ?(\d+ \w+.*) in [\d.]+s.*$", re.MULTILINE)
COUNT = re.compile(r"(\d+) (passed|failed|error|deselected)")


@dataclass(frozen=True)
class Result:
    lane: Lane
    status: int
    log: Path

    @property
    def has_passed(self):
        return self.status == 0

    @property
    def output(self):
        return self.log.read_text(errors="replace")

    @property
    def counts(self):
        """The numbers in the last line of pytest, by outcome."""
        last = "".join(SUMMARY.findall(self.output)[-1:])
        return Counter({outcome: int(number) for number, outcome in COUNT.findall(last)})


def say(text=""):
    print(text, flush=True)  # noqa: T201


def duration(seconds):
    return f"{seconds // 60:.0f} min {seconds % 60 // 1:.0f} s"


class _Running:
    def __init__(self, lane, logs):
        self.lane, self.started = lane, time.monotonic()
        self.log = logs / f"{re.sub(r'[^a-z0-9]+', '-', lane.name.lower())}.log"
        # Two runs of pytest that end together would both clean up their shared folder, and fail.
        self.folder = tempfile.mkdtemp(prefix="rs3gw-lane-")
        options = [f"--basetemp={self.folder}"] if "pytest" in lane.command else []
        niceness = 0 if lane.node_cores else FILLER_NICENESS
        with self.log.open("wb") as output:
            self.process = subprocess.Popen(
                ["nice", "-n", str(niceness), *lane.command, *options],
                cwd=ROOT,
                env=os.environ | lane.env,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                process_group=0,
            )

    def progress(self):
        percents = PERCENT.findall(self.log.read_text(errors="replace"))
        return " ".join([self.lane.name, *percents[-1:]])

    def finish(self):
        """Return the result. The files of a failed lane stay."""
        result = Result(self.lane, self.process.returncode, self.log)
        if result.has_passed:
            shutil.rmtree(self.folder, ignore_errors=True)
        return result

    def send(self, number):
        if self.process.poll() is None:
            os.killpg(self.process.pid, number)


def _stop(running):
    """Give the lanes time to stop their servers, then kill those that are left."""
    for one in running:
        one.send(signal.SIGTERM)
    deadline = time.monotonic() + STOP_SECONDS
    for one in running:
        try:
            one.process.wait(max(0, deadline - time.monotonic()))
        except subprocess.TimeoutExpired:
            one.send(signal.SIGKILL)
            one.process.wait()


def _next_lane(waiting, running, at_once):
    """Return the lane that may start now, if there is one.

    Real nodes use the processor also while they wait for it, so too many of them only slow each
    other down. Lanes without nodes fill their pauses.
    """
    if len(running) >= at_once or not waiting:
        return None
    taken = sum(lane.node_cores for lane in running)
    free = max(0, at_once - 1 - taken)
    return next((lane for lane in waiting if not taken or lane.node_cores <= free), None)


def run(lanes, *, at_once, logs):
    """Run the lanes in their order, `at_once` of them at a time; return their results."""
    logs.mkdir(parents=True, exist_ok=True)
    waiting, running, results = list(lanes), [], []
    started = shown = time.monotonic()
    try:
        while waiting or running:
            while lane := _next_lane(waiting, [one.lane for one in running], at_once):
                waiting.remove(lane)
                running.append(_Running(lane, logs))
            time.sleep(0.2)
            now = time.monotonic()
            for one in [one for one in running if one.process.poll() is not None]:
                running.remove(one)
                results.append(one.finish())
                outcome = "passed" if results[-1].has_passed else "FAILED"
                say(f"{one.lane.name}: {outcome} after {duration(now - one.started)}")
            if running and now - shown > PROGRESS_SECONDS:
                shown = now
                say(" | ".join([duration(now - started), *(one.progress() for one in running)]))
    finally:
        _stop(running)
    return results
