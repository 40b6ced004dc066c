"""The nodes of a mirror's life, with databases in files and a line that counts its bytes."""

import contextlib
from datetime import timedelta

from django.conf import settings
from django.db import connection

from rs3gw.backup.region import trial_restore
from rs3gw.backup.scheduled_run import Run
from rs3gw.common import clock
from rs3gw.monitoring import task_list
from tests.helpers.fixtures.mirror_lives import run_on_nodes
from tests.helpers.fixtures.one_thread import use_one_thread
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS, Line, Node
from tests.simulation.regions.mirror_life.simulated_machine import Machine

SET_UP_CACHE_KIB = 2**20


class NodeOnDisk(Node):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        own = {"database": self.directory / "index.sqlite3", "isolation_level": None}
        with contextlib.closing(self.database) as empty:
            self.database = connection.get_new_connection(connection.get_connection_params() | own)
            empty.backup(self.database)
        # What is read through a map of the file cannot be counted.
        self.database.executescript("PRAGMA mmap_size=0; PRAGMA synchronous=OFF")

    @contextlib.contextmanager
    def hurried(self):
        """Use much memory and no log."""
        (usual,) = self.database.execute("PRAGMA cache_size").fetchone()
        script = "PRAGMA cache_size={}; PRAGMA journal_mode={}; PRAGMA shrink_memory"
        self.database.executescript(script.format(-SET_UP_CACHE_KIB, "MEMORY"))
        yield
        self.database.executescript(script.format(usual, "WAL"))


class CountingLine(Line):
    def __init__(self, count):
        super().__init__()
        self._count = count

    def connect(self, address, **_):
        made = super().connect(address)
        send, answer = made.sock.sendall, made.sock.makefile

        def send_counted(data):
            self._count(len(data))
            send(data)

        def answer_counted(mode):
            response = answer(mode)
            self._count(len(response.getvalue()))
            return response

        made.sock.sendall, made.sock.makefile = send_counted, answer_counted
        return made


def _back_up_at_once(run):
    run.must_stop.wait = clock.sleep
    run.run()


def simulate(patch, line):
    """Replace clocks, threads and sockets."""
    connection.ensure_connection()
    use_one_thread(patch)
    Machine(patch)
    run_on_nodes(patch, line)
    patch.setattr(Run, "start", _back_up_at_once)
    patch.setattr(task_list, "is_worker_down", lambda _: False)
    # It starts a process.
    patch.setattr(trial_restore, "run", lambda *_: True)
    patch.setattr(settings, "RS3GW_CLUSTER_ENABLED", True)
    patch.setattr(settings, "RS3GW_REPLICATION_FACTOR", 0)
    for name, seconds in (
        ("GOSSIP_INTERVAL", TICK_SECONDS),
        ("HEARTBEAT_INTERVAL", TICK_SECONDS),
        # Nobody is missed in the time that is skipped.
        ("HEARTBEAT_TIMEOUT", 86_400),
    ):
        patch.setattr(settings, f"RS3GW_{name}_SECONDS", seconds)
        patch.setattr(settings, f"RS3GW_{name}", timedelta(seconds=seconds), raising=False)
