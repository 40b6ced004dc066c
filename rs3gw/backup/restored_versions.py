"""The current versions in the file that a member was restored from, for `earlier_bytes`.

Its index loses them when it copies the other members', so they are in a SQLite file of their own.
"""

import json
import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any, TypedDict

from django.conf import settings

from cluster import selectors as cluster
from rs3gw.backup import body_inventory
from rs3gw.common import clock
from rs3gw.storage.core import body_name_set
from rs3gw.storage.core.conflict_ids import entry_to_json
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import backup_holds
from rs3gw.storage.models import Bucket

HOLDER = "restored-versions"
_TABLES = """
CREATE TABLE version (bucket, key, hlc, entry, is_open, PRIMARY KEY (bucket, key));
CREATE TABLE restore (at);
CREATE INDEX open_version ON version (is_open) WHERE is_open;
"""


class Version(TypedDict):
    """`bucket` is an incarnation."""

    bucket: str
    key: str
    hlc: int


def path() -> Path:
    return Path(settings.RS3GW_DATA_DIR, f"{HOLDER}.sqlite3")


def remember() -> None:
    """Note the versions of a node that has other members, and keep their bodies."""
    if not cluster.read_fresh_snapshot().peers:
        return
    names = (name for entry in _current_entries() for name, _ in entry.bodies())
    backup_holds.hold(HOLDER, body_name_set.pack(names))
    buckets = dict(Bucket.objects.values_list("pk", "incarnation"))
    rows = (
        (str(buckets[one.bucket_id]), one.key, one.hlc, json.dumps(entry_to_json(one)))
        for one in _current_entries()
    )
    temporary = path().with_suffix(".new")
    temporary.unlink(missing_ok=True)
    temporary.touch(0o600)
    with _open(temporary) as database:
        database.executescript(_TABLES)
        database.execute("INSERT INTO restore VALUES (?)", (clock.now(),))
        database.executemany("INSERT OR IGNORE INTO version VALUES (?, ?, ?, ?, 1)", rows)
    temporary.replace(path())


def forget() -> None:
    path().unlink(missing_ok=True)


def age_seconds() -> float:
    with _open(path()) as database:
        return clock.now() - float(database.execute("SELECT at FROM restore").fetchone()[0])


def open_versions(limit: int) -> list[Version]:
    """Return the next versions whose bytes nobody has looked for."""
    with _open(path()) as database:
        query = "SELECT bucket, key, hlc FROM version WHERE is_open ORDER BY is_open LIMIT ?"
        found = database.execute(query, (limit,))
        return [Version(bucket=bucket, key=key, hlc=hlc) for bucket, key, hlc in found]


def record(*, done: Iterable[Version], postponed: Iterable[Version]) -> None:
    """Close some versions, and move others behind those that were tried less often."""
    statement = "UPDATE version SET is_open = {} WHERE bucket = :bucket AND key = :key"
    with _open(path()) as database:
        database.executemany(statement.format("0"), done)
        database.executemany(statement.format("is_open + 1"), postponed)


def before(version: Version) -> dict[str, Any] | None:
    """Return the entry that a key had in the file, if it is older than a version."""
    query = "SELECT entry FROM version WHERE bucket = :bucket AND key = :key AND hlc < :hlc"
    with _open(path()) as database:
        row = database.execute(query, version).fetchone()
    return json.loads(row[0]) if row else None


def _current_entries() -> Iterator[Entry]:
    for page in body_inventory.pages_of_entries():
        yield from (entry for entry in page if entry.is_latest and entry.bodies())


@contextmanager
def _open(file: Path) -> Iterator[sqlite3.Connection]:
    uri = f"{file.absolute().as_uri()}?mode=rw"
    with closing(sqlite3.connect(uri, uri=True)) as database, database:
        yield database
