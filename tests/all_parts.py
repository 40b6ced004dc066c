"""`make test-all`: runs every part of the tests, and goes on where its last run has stopped."""

import hashlib
import json
import subprocess
import sys
import time

from tests.slow_suites import GUARDED
from tests.source_files import ROOT, name_of

RECORD = ROOT / ".test-all.json"
TARGETS = "test lint in-process tours stories integration-postgres lowest audit-offline foreign"
LIVES = ("tests/life/found", "tests/life/on_processes")


def parts(ci_suites):
    """Yield the arguments of `make` for each part."""
    yield from ([target] for target in TARGETS.split())
    yield from (["suites", f"SUITES={suite}"] for suite in (*ci_suites, *LIVES, *GUARDED))
    yield ["crash"]
    for file in sorted(ROOT.glob("tests/chaos/test_*.py")):
        yield ["chaos", f"FILES={name_of(file)}"]


def run(commands, record, code):
    """Run those that have not passed, and return the ones that fail. A full pass ends the record.

    Args:
        code: Tells this state of the checkout from others.
    """
    passed, failed = json.loads(record.read_text()) if record.exists() else {}, []
    for number, command in enumerate(commands, 1):
        if (name := " ".join(command)) in passed:
            continue
        _say(f"== Part {number} of {len(commands)}: {name}")
        began_at = time.monotonic()
        if subprocess.call(command, cwd=ROOT):
            failed.append(name)
            continue
        passed[name] = {"code": code, "minutes": (time.monotonic() - began_at) / 60}
        record.with_suffix(".new").write_text(json.dumps(passed, indent=1))
        record.with_suffix(".new").replace(record)
    minutes = sum(one["minutes"] for one in passed.values())
    _say(f"{len(passed)} parts have passed in {minutes:.0f} minutes.")
    if earlier := sum(one["code"] != code for one in passed.values()):
        _say(
            f"{earlier} of them ran before the last change of the code. A release needs them anew."
        )
    if failed:
        _say(
            "\n  ".join(
                [f"The next run repeats only these; delete {record.name} for all:", *failed]
            )
        )
    else:
        record.unlink()
    return failed


def _say(text):
    print(text, flush=True)  # noqa: T201


def _state_of_checkout():
    asked = ("rev-parse", "HEAD^{tree}"), ("diff", "HEAD")
    answers = (subprocess.check_output(["git", *words], cwd=ROOT) for words in asked)
    return hashlib.sha256(b"".join(answers)).hexdigest()


if __name__ == "__main__":
    every_part = [["make", *words] for words in parts(sys.argv[1:])]
    sys.exit(bool(run(every_part, RECORD, _state_of_checkout())))
