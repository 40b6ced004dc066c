"""What `commit_detection` knows of the commits to PostgreSQL.

The server's snapshot changes with every commit, and a sequence counts those that change settings.
A process asks for them after such a commit on its own machine, and else once in `POLL_SECONDS`.
"""

import logging
import math
from typing import Any, NamedTuple

from django.db import connection

from rs3gw.common import clock, database, process_state, version_files

logger = logging.getLogger(__name__)
# Commits of other machines and programs are noticed after twice this time at most.
POLL_SECONDS = 1.0
# Unlike a row, a sequence makes no writer wait. It is missing until the first `migrate` ends.
SEQUENCE = "storage_settings_changes"
_COUNT = f"SELECT nextval(to_regclass('{SEQUENCE}'))"
_answers: dict[str, tuple[bytes, float, object]] = process_state.resettable({})
_next_poll_at: dict[str, float] = process_state.resettable({})


class Marker(NamedTuple):
    file_name: str
    query: str

    def known(self) -> object | None:
        """Return a recent answer, unless this machine has committed since."""
        version, asked_at, answer = _answers.get(self.file_name, (b"", -math.inf, None))
        is_recent = abs(clock.monotonic() - asked_at) < 2 * POLL_SECONDS
        is_current = is_recent and version == version_files.mapped(self.file_name)[:]
        return (version, answer) if is_current else None

    def read(self) -> object:
        known, now = self.known(), clock.monotonic()
        if known is not None and now < _next_poll_at.get(self.file_name, now):
            return known
        # Tasks start together. The others use the known answer while this one asks.
        _next_poll_at[self.file_name] = now + POLL_SECONDS
        # The version is taken first: what was read during a commit is out of date afterwards.
        version = version_files.mapped(self.file_name)[:]
        answer = database.fetch_one(self.query, ())
        _answers[self.file_name] = version, now, answer
        return version, answer


EVERYTHING = Marker("commit-version", "SELECT CAST(txid_current_snapshot() AS text)")
SETTINGS = Marker("settings-version", f"SELECT pg_sequence_last_value(to_regclass('{SEQUENCE}'))")


def record_commit(driver_connection: Any, *, has_changed_settings: bool) -> None:
    """Call it after the commit, or others would keep the old rows under the new marker."""
    version_files.renew(EVERYTHING.file_name)
    if has_changed_settings:
        try:
            _count_settings_change(driver_connection)
        except driver_connection.Error as error:
            logger.info("workers on other machines may notice a change a minute late: %s", error)
        version_files.renew(SETTINGS.file_name)


def _count_settings_change(driver_connection: Any) -> None:
    before, driver_connection.autocommit = driver_connection.autocommit, True
    try:
        driver_connection.execute(_COUNT)
    finally:
        driver_connection.autocommit = before


def create_sequence(**_: object) -> None:
    """Receive `post_migrate`."""
    if connection.vendor == "postgresql":
        database.execute(f"CREATE SEQUENCE IF NOT EXISTS {SEQUENCE}", ())
