"""Finds the backups that have an object or a folder. Blocks that they share are read once."""

import json
import sqlite3
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any

from rs3gw.backup.core import backup_paths
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.region_format import Block, HeadName
from rs3gw.backup.region.contents import backed_up_index, cache_files
from rs3gw.backup.region.contents.backed_up_index import BackedUpIndex
from rs3gw.common import clock, json_codec
from rs3gw.storage import selectors

# For so long, a search that ran out of time goes on with the next backup. Any other asks anew.
RESUME_SECONDS = 120
# The start of a restore has no progress to show, so it searches longer than a page.
STEPS_UNTIL_FOUND = 4
ANSWERS_MAX = 200_000
_TABLES = """
PRAGMA synchronous = OFF;
CREATE TABLE IF NOT EXISTS answer (question PRIMARY KEY, answer);
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class PathInBackup:
    """What one backup has of a path."""

    backup: str
    made_at: datetime
    owner: str = ""
    path: str = ""
    object_count: int = 0
    marker_count: int = 0
    size_bytes: int = 0
    problem: str = ""

    @property
    def has_files(self) -> bool:
        return self.object_count > self.marker_count


@dataclass(frozen=True, slots=True, kw_only=True)
class PathSearch:
    """The backups that were searched so far, the newest first."""

    percent: int
    backups: list[PathInBackup]


def search(bucket: str, path: str, backup: str = "", *, until_found: bool = False) -> PathSearch:
    """Search one backup or all for a moment. While `percent` is below 100, call again."""
    names = backed_up_index.named(backup)
    with cache_files.open_cache("paths", _TABLES) as database:
        seconds = cache_files.STEP_SECONDS * (STEPS_UNTIL_FOUND if until_found else 1)
        return _Search(database, bucket, path, seconds).run(names, until_found=until_found)


class _OutOfTime(Exception):
    pass


class _Search:
    def __init__(
        self, database: sqlite3.Connection, bucket: str, path: str, seconds: float
    ) -> None:
        self._database, self._bucket = database, bucket
        self._paths = backup_paths.readings(path, bucket)
        # A bucket may have been made again, but its objects must not go to another account.
        self._owner = now.owner if (now := selectors.find_bucket(bucket)) else ""
        self._deadline = clock.monotonic() + seconds
        self._has_advanced, self._share_of_backup = False, 0.0

    def run(self, names: Sequence[HeadName], *, until_found: bool) -> PathSearch:
        question = [self._bucket, self._owner, self._paths]
        stopped_at, saved = self._recall(question) or (0, {})
        known: dict[str, Any] = saved if 0 <= clock.now() - stopped_at < RESUME_SECONDS else {}
        found: list[PathInBackup] = []
        with suppress(_OutOfTime):
            for name in names:
                if str(name) not in known:
                    known[str(name)] = json_codec.encode(self._look_into(name))
                found.append(json_codec.decode(PathInBackup, known[str(name)]))
                if until_found and found[-1].has_files:
                    break
            return PathSearch(percent=100, backups=found)
        self._remember(question, [clock.now(), known])
        share = (len(found) + self._share_of_backup) / len(names)
        return PathSearch(percent=int(100 * share), backups=found)

    def _look_into(self, name: HeadName) -> PathInBackup:
        self._share_of_backup = 0.0
        self._check_time()
        found = PathInBackup(backup=str(name), made_at=name.made_at)
        try:
            index = backed_up_index.open_index(str(name))
            row = index.buckets().get(self._bucket)
            if row and self._owner in ("", row["owner"]):
                found = self._counted(replace(found, owner=row["owner"]), index, row["id"])
        except BackupError as error:
            found = replace(found, problem=error.message)
        self._has_advanced = True
        return found

    def _counted(self, found: PathInBackup, index: BackedUpIndex, bucket_id: int) -> PathInBackup:
        blocks, counts = index.version_blocks, []
        for number, block in enumerate(blocks):
            self._share_of_backup = number / len(blocks)
            counts.append(self._count_in(index, block, bucket_id))
        for path in self._paths:
            objects, markers, size = (sum(one[path][n] for one in counts) for n in range(3))
            if objects:
                return replace(
                    found, path=path, object_count=objects, marker_count=markers, size_bytes=size
                )
        return found

    def _count_in(self, index: BackedUpIndex, block: Block, bucket_id: int) -> dict[str, list[int]]:
        """Return the objects, folder markers and bytes for each reading of the path."""
        question = [block.identity, bucket_id, self._paths]
        counts: dict[str, list[int]] = self._recall(question) or {}
        if not counts:
            self._check_time()
            rows = [row for row in index.objects(block) if row["bucket_id"] == bucket_id]
            for path in self._paths:
                within = [row for row in rows if backup_paths.is_within(row["key"], path)]
                markers = sum(row["key"].endswith("/") and not row["size_bytes"] for row in within)
                counts[path] = [len(within), markers, sum(row["size_bytes"] for row in within)]
            self._remember(question, counts)
            self._has_advanced = True
        return counts

    def _check_time(self) -> None:
        if self._has_advanced and clock.monotonic() >= self._deadline:
            raise _OutOfTime

    def _recall(self, question: object) -> Any:
        query = "SELECT answer FROM answer WHERE question = ?"
        row = self._database.execute(query, (json.dumps(question),)).fetchone()
        return row and json.loads(row[0])

    def _remember(self, question: object, answer: object) -> None:
        with self._database as database:
            texts = json.dumps(question), json.dumps(answer)
            newest = database.execute("REPLACE INTO answer VALUES (?, ?)", texts).lastrowid
            database.execute("DELETE FROM answer WHERE rowid <= ? - ?", (newest, ANSWERS_MAX))
