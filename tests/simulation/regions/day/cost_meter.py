"""Adds up what each task costs, including the work that its requests cause at other nodes."""

import contextlib
import re
import sqlite3
import time
from collections import Counter, defaultdict
from functools import partial
from pathlib import Path

from rs3gw.common.background_tasks import run_records
from tests.helpers.large_data import row_count, tables_counted_by

_VALUES = re.compile(r"(?:(?:x?'[^']*'?|-?\b\d[\d.]*|NULL)(?:, ?)?)+")
_COLUMNS = re.compile(r'^SELECT ".*? FROM ')


def _read_bytes():
    """Return what this process has read from files, whether the system had cached it or not."""
    return int(Path("/proc/self/io").read_bytes().split()[1])


class Meter:
    """`costs` has `runs`, `seconds`, `steps` of SQLite, `read_bytes` and `sent_bytes` by name.

    A precise meter is slow. It also has the steps of each kind of statement.
    """

    def __init__(self, *, is_precise):
        self.costs, self._statements = defaultdict(Counter), defaultdict(Counter)
        self._is_precise, self._stride = is_precise, 10 if is_precise else 100
        self._names, self._statement, self._counted = [], "", []
        self._own_bytes = len(Path("/proc/self/io").read_bytes())
        self._seconds = self._read_bytes = 0
        self._patch, self._databases = None, []

    def watch_tasks(self, patch, databases):
        self._patch, self._databases, run = patch, databases, run_records.run

        def run_measured(task, *arguments):
            with self.charging(task.name):
                return run(task, *arguments)

        patch.setattr(run_records, "run", run_measured)

    def begin(self):
        """Forget the costs so far. From now on count steps, also in databases that tasks open."""
        self.costs, connect = defaultdict(Counter), sqlite3.connect
        self._patch.setattr(sqlite3, "connect", lambda *a, **k: self._watch(connect(*a, **k)))
        for database in self._databases:
            self._watch(database)

    def _watch(self, database):
        database.set_progress_handler(self._step, self._stride)
        if self._is_precise:
            database.set_trace_callback(partial(self._begin_statement, database))
        return database

    def _begin_statement(self, database, text):
        self._statement = text
        if "COUNT(*)" in text:
            self._counted += [(database, table) for table in tables_counted_by(text)]

    def _step(self):
        self._add_steps(self._stride)

    def _add_steps(self, count):
        if self._names:
            self.costs[self._names[-1]]["steps"] += count
            self._statements[self._names[-1]][self._statement] += count

    def statements_of(self, name):
        found = Counter()
        for text, steps in self._statements[name].items():
            found[_VALUES.sub("?", _COLUMNS.sub("SELECT ... FROM ", text)[:600])[:300]] += steps
        return found

    def add_sent(self, size_bytes):
        if self._names:
            self.costs[self._names[-1]]["sent_bytes"] += size_bytes

    @contextlib.contextmanager
    def charging(self, name):
        """Charge a block to a name, except for the blocks inside it."""
        self._settle()
        self._names.append(name)
        self.costs[name]["runs"] += 1
        try:
            yield
        finally:
            self._settle()
            self._names.pop()

    def _settle(self):
        while self._counted:
            # A task may have closed a database of its own.
            with contextlib.suppress(sqlite3.Error):
                self._add_steps(row_count(*self._counted.pop()))
        seconds, read_bytes = time.process_time(), _read_bytes()
        if self._names:
            cost = self.costs[self._names[-1]]
            cost["seconds"] += seconds - self._seconds
            cost["read_bytes"] += max(0, read_bytes - self._read_bytes - self._own_bytes)
        self._seconds, self._read_bytes = time.process_time(), read_bytes
