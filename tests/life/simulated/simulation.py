"""Turns this process into one that starts simulated lives. Import nothing of rs3gw before."""

import gc
import mmap
import os
import random
import sys

from tests.life.simulated import lines, subprocesses, syncs, timeline, turns, two_releases
from tests.life.simulated.kernel import Kernel


class PrivateMap(mmap.mmap):
    """What a module shares with its forks would reach all nodes here."""

    def __new__(cls, file, *rest, **options):
        private = {"flags": mmap.MAP_PRIVATE} if file == -1 else {}
        return super().__new__(cls, file, *rest, **options | private)


def _seed_all_chance():
    """Let every source without a seed draw from the one that the kernel seeds in each process."""
    os.urandom = random._urandom = random.randbytes

    class Random(random.Random):
        def __new__(cls, seed=None):
            return random.SystemRandom() if seed is None else super().__new__(cls)

    random.Random = Random


class Simulation:
    takes_turns, life_seconds_max, patience_seconds = True, 2400, 0

    def __init__(self):
        assert "rs3gw.common.clock" not in sys.modules
        gc.disable()
        for part in (timeline, turns, lines, syncs, subprocesses):
            part.install()
        mmap.mmap = PrivateMap
        _seed_all_chance()
        random.seed(0)
        from tests.life.simulated import product

        product.load()
        self._run_command, self.settings = product.run_command, product.SETTINGS
        self.tick_seconds, self.program = product.TICK_SECONDS, ["rs3gw"]

    def run(self, installation, live):
        run_command = two_releases.load() if installation.release == "last" else self._run_command
        Kernel(installation.chance, run_command).run(live)

    def skip(self, seconds):
        """Let time pass in which nothing runs."""
        turns.turns.ask_kernel("skip", seconds)
        turns.turns.sleep(seconds)

    def cut(self, machine, hosts):
        machine.hardware.cut_from = " ".join(hosts).encode()
