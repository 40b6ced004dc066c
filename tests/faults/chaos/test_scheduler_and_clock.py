"""The scheduler goes on when the wall clock is set back while it waits."""

import os
import subprocess
import sys

from tests.faults.chaos.lab import shim
from tests.helpers.nodes.cluster import wait_until
from tests.helpers.source_files import ROOT

# Appends one byte to a file each time that the scheduler looks for due tasks.
SCHEDULER = """
import sys, django
django.setup()
from celery import Celery
from rs3gw.server.beat import Beat

class CountingBeat(Beat):
    def start_due(self):
        with open(sys.argv[1], "ab") as file:
            file.write(b".")
        return 0.5

CountingBeat(Celery(), 1).start()
sys.stdin.read()
"""


def test_scheduler_goes_on_after_the_clock_is_set_back_by_an_hour(tmp_path):
    rounds, control = tmp_path / "rounds", shim.Shim(tmp_path / "control", shim.build(tmp_path))
    rounds.touch()
    env = os.environ | control.env() | {"DJANGO_SETTINGS_MODULE": "rs3gw.settings"}
    command = [sys.executable, "-c", SCHEDULER, rounds]

    with subprocess.Popen(command, cwd=ROOT, env=env, stdin=subprocess.PIPE):
        wait_until(lambda: rounds.stat().st_size >= 2, 60, "the scheduler runs")
        control.set_clock(-3600)
        before = rounds.stat().st_size
        wait_until(lambda: rounds.stat().st_size >= before + 3, 10, "the scheduler goes on")
    control.close()
