"""`make test-all`: runs every part of the tests, and goes on where its last run has stopped."""

import hashlib
import json
import re
import shutil
import subprocess
import sys
import time

from tests.helpers.source_files import ROOT, name_of
from tests.tools.slow_suites import GUARDED

FOLDER = ROOT / ".test-all"
LIVES = ("tests/life/found", "tests/life/on_processes")
COMPUTING_TARGETS = "test lint in-process tours stories integration-postgres lowest audit-offline"
# With a tenth of the processor, a test needs ten times its usual limit.
BEHIND_NODES = ("env", "PYTEST_TIMEOUT=3000", "nice", "-n", "10")


def lanes(ci_suites):
    """Return lists of commands that run side by side.

    Real nodes wait much of the time, and the tests that only compute fill their pauses. With a
    third lane of nodes, two cores are so busy that heartbeats fail.
    """
    found, on_processes = LIVES
    suites = [["suites", f"SUITES={one}"] for one in (*ci_suites, *GUARDED, on_processes)]
    chaos = sorted(ROOT.glob("tests/faults/chaos/test_*.py"))
    faults = [["chaos", f"FILES={name_of(file)}"] for file in chaos]
    computing = [[target] for target in COMPUTING_TARGETS.split()]
    return [
        [["make", *words] for words in (*suites, ["foreign"])],
        [["make", *words] for words in (*faults, ["crash"])],
        [[*BEHIND_NODES, "make", *words] for words in (*computing, ["suites", f"SUITES={found}"])],
    ]


def run(lanes, folder, code):
    """Run the commands that have not passed, and return those that fail. A full pass starts anew.

    Args:
        code: Tells this state of the checkout from others.
    """
    folder.mkdir(exist_ok=True)
    record, began_at = folder / "passed.json", time.monotonic()
    passed, failed = json.loads(record.read_text()) if record.exists() else {}, []
    count = sum(map(len, lanes))
    _say(f"{count - len(passed)} parts to run. Their output goes to {folder}.")
    left = [[one for one in lane if _name(one) not in passed] for lane in lanes]
    for part in _as_they_end(left, folder):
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


def _name(command):
    return " ".join(command).removeprefix(" ".join(BEHIND_NODES)).strip()


class _Part:
    """Starts the first command of a lane."""

    def __init__(self, lane, folder):
        command, *self.rest = lane
        self.name, self.began_at = _name(command), time.monotonic()
        self.log = folder / (re.sub(r"\W+", "-", self.name)[-100:] + ".log")
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                command, cwd=ROOT, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )


def _as_they_end(lanes, folder):
    running = [_Part(lane, folder) for lane in lanes if lane]
    while running:
        time.sleep(0.1)
        for part in [part for part in running if part.process.poll() is not None]:
            running.remove(part)
            yield part
            if part.rest:
                running.append(_Part(part.rest, folder))


def _say(text):
    print(text, flush=True)  # noqa: T201


def _state_of_checkout():
    asked = ("rev-parse", "HEAD^{tree}"), ("diff", "HEAD")
    answers = (subprocess.check_output(["git", *words], cwd=ROOT) for words in asked)
    return hashlib.sha256(b"".join(answers)).hexdigest()


if __name__ == "__main__":
    sys.exit(bool(run(lanes(sys.argv[1:]), FOLDER, _state_of_checkout())))
