"""`make test-all`: runs every part of the tests, and goes on where its last run has stopped."""

import hashlib
import json
import os
import re
import shutil
import subprocess
import sys
import time
from dataclasses import dataclass

from tests.slow_suites import GUARDED
from tests.source_files import ROOT, name_of

FOLDER = ROOT / ".test-all"
LIVES = ("tests/life/found", "tests/life/on_processes")
COMPUTING_TARGETS = "test lint in-process tours stories integration-postgres lowest audit-offline"


@dataclass
class Lane:
    """Commands that start in this order, `width` of them at a time."""

    commands: list
    width: int = 1
    niceness: int = 0


def lanes(ci_suites):
    """Real nodes wait much of the time. The tests that only compute fill their pauses."""
    found, on_processes = LIVES
    chaos = sorted(ROOT.glob("tests/chaos/test_*.py"))
    with_nodes = [
        *(["make", "suites", f"SUITES={suite}"] for suite in (*ci_suites, *GUARDED, on_processes)),
        ["make", "foreign"],
        ["make", "crash"],
        *(["make", "chaos", f"FILES={name_of(file)}"] for file in chaos),
    ]
    computing = [["make", target] for target in COMPUTING_TARGETS.split()]
    computing.append(["make", "suites", f"SUITES={found}"])
    return [Lane(with_nodes, width=len(os.sched_getaffinity(0))), Lane(computing, niceness=10)]


def run(lanes, folder, code):
    """Run the commands that have not passed, and return those that fail. A full pass starts anew.

    Args:
        code: Tells this state of the checkout from others.
    """
    folder.mkdir(exist_ok=True)
    record, began_at = folder / "passed.json", time.monotonic()
    passed, failed = json.loads(record.read_text()) if record.exists() else {}, []
    count = sum(len(lane.commands) for lane in lanes)
    _say(f"{count - len(passed)} parts to run. Their output goes to {folder}.")
    for part in _as_they_end(lanes, folder, skipped=set(passed)):
        minutes = (time.monotonic() - part.began_at) / 60
        if part.process.returncode:
            failed.append(part.name)
            outcome = f"FAILED, see {part.log}"
        else:
            passed[part.name] = {"code": code, "minutes": minutes}
            record.with_suffix(".new").write_text(json.dumps(passed, indent=1))
            record.with_suffix(".new").replace(record)
            outcome = "passed"
        _say(f"{len(passed) + len(failed)} of {count}, {minutes:.0f} min: {part.name} {outcome}")
    _say(f"This run took {(time.monotonic() - began_at) / 60:.0f} minutes.")
    if earlier := sum(one["code"] != code for one in passed.values()):
        _say(f"{earlier} parts ran before the last change of the code. A release needs them anew.")
    if failed:
        _say("\n  ".join([f"The next run repeats only these; delete {folder} for all:", *failed]))
    else:
        shutil.rmtree(folder)
    return failed


class _Part:
    """A command that has started."""

    def __init__(self, command, lane, folder):
        self.name, self.lane, self.began_at = " ".join(command), lane, time.monotonic()
        self.log = folder / (re.sub(r"\W+", "-", self.name)[-100:] + ".log")
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                ["nice", "-n", str(lane.niceness), *command],
                cwd=ROOT,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )


def _as_they_end(lanes, folder, skipped):
    waiting = [(one, lane) for lane in lanes for one in lane.commands]
    waiting = [(one, lane) for one, lane in waiting if " ".join(one) not in skipped]
    running = []
    while waiting or running:
        for command, lane in list(waiting):
            if sum(part.lane is lane for part in running) < lane.width:
                waiting.remove((command, lane))
                running.append(_Part(command, lane, folder))
        time.sleep(0.1)
        for part in [part for part in running if part.process.poll() is not None]:
            running.remove(part)
            yield part


def _say(text):
    print(text, flush=True)  # noqa: T201


def _state_of_checkout():
    asked = ("rev-parse", "HEAD^{tree}"), ("diff", "HEAD")
    answers = (subprocess.check_output(["git", *words], cwd=ROOT) for words in asked)
    return hashlib.sha256(b"".join(answers)).hexdigest()


if __name__ == "__main__":
    sys.exit(bool(run(lanes(sys.argv[1:]), FOLDER, _state_of_checkout())))
