"""Runs a life on real processes, with TCP, TLS and a broker. Its long periods are shortened."""

import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path

SKIP_SECONDS_MAX = 15


def _rule(*words):
    subprocess.run(["ip", "rule", *words], check=True)


class RealTime:
    takes_turns, tick_seconds, life_seconds_max = False, 4, 7200
    # It cannot skip the pauses between retries, which grow to minutes.
    patience_seconds = 900

    def __init__(self):
        self.program = [sys.executable, str(Path(__file__).with_name("real_command.py"))]
        self.settings = {
            "RS3GW_BLOB_GRACE": "30s",
            "RS3GW_COMPARE_INTERVAL": "2m",
            "RS3GW_COMPARE_MARGIN": "20s",
            "RS3GW_BREAKER_OPEN_MAX": "20s",
            "RS3GW_CONFLICT_RETENTION": "2m",
            "RS3GW_DELETE_UNDO_PERIOD": "2m",
            "RS3GW_EVENT_RETENTION": "1m",
            "RS3GW_LIFECYCLE_DAY_SECONDS": "20",
            "RS3GW_REBUILD_AFTER_SECONDS": "1m",
            "RS3GW_TOMBSTONE_MIN_AGE_SECONDS": "1m",
            "RS3GW_TRIM_INTERVAL": "20s",
        }
        self._cut = defaultdict(set)

    def run(self, installation, live):
        # Cuts must come before the rule that delivers to loopback.
        _rule("add", "priority", "100", "lookup", "local")
        _rule("delete", "priority", "0")
        live()

    def skip(self, seconds):
        time.sleep(min(seconds, SKIP_SECONDS_MAX))

    def cut(self, machine, hosts):
        for host in self._cut[machine.host] ^ set(hosts):
            verb = "add" if host in hosts else "delete"
            _rule(verb, "priority", "10", "from", machine.host, "to", host, "unreachable")
        self._cut[machine.host] = set(hosts)
