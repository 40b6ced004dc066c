"""Runs lives for a test. A simulation needs a process in which nothing else is loaded."""

import subprocess
import sys
from pathlib import Path

from tests.helpers.source_files import ROOT
from tests.life.outcomes import Outcome

HERE = Path(__file__).parent
# Together, they take each step.
TOURS = sorted((HERE / "tours").glob("*.txt"))


def live(folder, lives, *flags):
    """Return the outcome of each seed or story, by its name."""
    words = [sys.executable, "-m", "tests.life", "--folder", folder, *flags, *lives]
    done = subprocess.run(list(map(str, words)), cwd=ROOT, capture_output=True, check=False)
    assert b" lives with " in done.stdout, done.stderr.decode()
    names = [Path(str(one)).stem for one in lives]
    return {name: Outcome.load(folder / name) for name in names}


def failures(outcomes):
    return {name: one.failure for name, one in outcomes.items() if one.failure}
