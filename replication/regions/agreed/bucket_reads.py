"""The marks for cached reads of all buckets and rules, which may be thousands."""

from replication.log import registers
from replication.log.status import rule_index
from rs3gw.common import cache, clock, database, process_state
from rs3gw.common.commit_detection import Marks
from rs3gw.common.postgresql import commit_markers

# In case a process dies between its commit and the change of the cache's version.
KEEP_SECONDS = 600.0
# There, a register may commit after one with a higher number.
POSTGRESQL_KEEP_SECONDS = 5.0
_kept_until: dict[str, float] = process_state.resettable({})
_postgresql_settings = cache.Expiring(commit_markers.SETTINGS.read, POSTGRESQL_KEEP_SECONDS)


def bucket_marks() -> Marks:
    """Return marks that change with buckets, rules and registers, but not with each setting."""
    now, until = clock.monotonic(), _kept_until.get("", 0.0)
    if now >= until:
        until = _kept_until[""] = now + KEEP_SECONDS
    is_sqlite = database.thread_connection().vendor == "sqlite"
    late_commits = None if is_sqlite else _postgresql_settings.get()
    versions = cache.version(), registers.newest_revision_id(), rule_index.enabled_rules()
    return Marks(settings=(until, late_commits, versions))
