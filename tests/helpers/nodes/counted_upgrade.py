"""Checks an upgrade and starts a node up to its first request; prints the database's work."""

import io
import json
import sys
from collections import Counter
from contextlib import redirect_stdout
from functools import partial

import django
import psutil
from django.core.management import call_command
from django.db.backends.signals import connection_created

STEPS_PER_CALL = 100
steps = Counter()


def count_steps(connection, **_):
    """Count SQLite's instructions for each statement, and let it read through system calls."""
    running = [""]
    raw = connection.connection
    raw.executescript("PRAGMA mmap_size=0; PRAGMA cache_size=-1024")
    raw.set_trace_callback(partial(running.__setitem__, 0))
    raw.set_progress_handler(
        lambda: steps.update({running[0][:200]: STEPS_PER_CALL}), STEPS_PER_CALL
    )


def main():
    connection_created.connect(count_steps)
    django.setup()
    from rs3gw.start import serving_steps, starting
    from rs3gw.start.core.evidence import StartCommand

    with redirect_stdout(io.StringIO()) as report:
        call_command("check", "--upgrade", "--json")
    starting.start(StartCommand.CREATE_AND_SERVE)
    serving_steps.begin(StartCommand.CREATE_AND_SERVE, say=len)
    counters = psutil.Process().io_counters()
    work = {"steps": steps, "bytes": counters.read_chars + counters.write_chars}
    json.dump(work | json.loads(report.getvalue()), sys.stdout)


if __name__ == "__main__":
    main()
