"""Tells the tables that change with every client's write from those with settings.

Background work that reads only settings need not run again because an object was written. A table
that is missing here costs processor time, and never gives a wrong result.
"""

import re
from collections.abc import Callable
from contextvars import ContextVar
from functools import lru_cache

from rs3gw.common.sql_statements import only_reads

_MODELS = {
    "storage": """
        bodylocation bucketusage clockshard endedupload inlinebody multipartupload objectversion
        disktotal partreference uploadpart usagechange usagestate usagesum versionattribute
        diskstamp rowchange journalnote keptbody
    """,
    "replication": """
        appliedactor delivery dropmark healingcount healingjob indexchange indexsum indexsumstate
        lane linkcanary linksample memberfrontier nodesample replicationeventrecord sitereport
        toldarrival upkeepcount accepteddifference comparisoncursor
        bodychange bodyreport bodysweep copygroup deletedbody membertable regionbody healingitem
        checkedcode replacedobject
    """,
    "s3": "changedkey classcheck duekey lifecycleschedule notedbody",
    "usage": "peercursor usageday",
    "alerts": "reading",
    "notifications": "logscan notification stream",
}
TABLES = frozenset(f"{app}_{model}" for app, models in _MODELS.items() for model in models.split())
# Clients change this column of a table with settings.
_KEYS, _LAST_USE = "s3_accesskey", "last_used_at"
_SETS_LAST_USE = f'UPDATE "{_KEYS}" SET "{_LAST_USE}" = %s WHERE'  # noqa: S608
_WORD = re.compile(r"\w+")
_TARGET = re.compile(r'\s*(?:INSERT(?: OR \w+)? INTO|UPDATE|DELETE FROM) "?(\w+)')
# Statements with many rows are long and differ, so they are not worth keeping.
_CACHED_CHARS_MAX = 4000
# Set within `run_and_watch`; not empty once the work has used a traffic table.
_uses: ContextVar[list[bool] | None] = ContextVar("traffic_uses", default=None)


def changes_settings(statement: str) -> bool:
    """Return whether a statement may change any table but those of traffic."""
    if only_reads(statement) or statement.startswith(_SETS_LAST_USE):
        return False
    target = _TARGET.match(statement)
    return target is None or target[1] not in TABLES


def run_and_watch[T](work: Callable[[], T]) -> tuple[T, bool]:
    """Return the result of some work, and whether it has used a traffic table."""
    uses: list[bool] = []
    token = _uses.set(uses)
    try:
        return work(), bool(uses)
    finally:
        _uses.reset(token)
        if uses:
            record_use()


def run_unwatched[T](work: Callable[[], T]) -> T:
    """Run work that uses only such columns of traffic tables as change together with settings."""
    token = _uses.set(None)
    try:
        return work()
    finally:
        _uses.reset(token)


def record_statement(statement: str) -> None:
    if _uses.get() == [] and (len(statement) > _CACHED_CHARS_MAX or _names_table(statement)):
        record_use()


def record_use() -> None:
    """Record that the running work depends on traffic; a cache calls it in place of its query."""
    if (uses := _uses.get()) is not None and not uses:
        uses.append(True)


@lru_cache(maxsize=256)
def _names_table(statement: str) -> bool:
    names_last_use = _LAST_USE in statement and _KEYS in statement
    return names_last_use or not TABLES.isdisjoint(_WORD.findall(statement))
