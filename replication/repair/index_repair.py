"""Replaces damaged index rows with a member's copy.

Reading a row that does not match its checksums raises an error. This module saves the damaged row
as a file in quarantine, and replaces it with the members' entries for its dot and key. If no member
has it, the row stays and its object cannot be read.
"""

import contextlib
import json
import logging
import re
import threading
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from pathlib import Path

from django.conf import settings
from django.db import DatabaseError

from cluster import selectors as cluster_selectors
from cluster.rpc import call_many
from replication.log.core.batch_encoding import Batch, decode_batch
from replication.log.member_endpoints import ENTRIES_BY_DOT, Dots, KeyRequest
from replication.log.receiving import copy_on_join
from replication.log.sending import link_breakers
from replication.log.writes.quorum_reads import DIFFERING_VERSIONS
from replication.models import DamagedBody
from replication.repair import absent_changes
from rs3gw.common import clock, database, process_state
from rs3gw.storage import clock_shards, commit, damaged_rows, rows, versions
from rs3gw.storage.core import row_sums
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import Bucket, ObjectVersion

logger = logging.getLogger(__name__)
RETRY_SECONDS = 30.0
ROWS_PER_BATCH = 20
_KEY_ROWS = (
    f"SELECT {rows.ENTRY_COLUMNS} FROM storage_objectversion "  # noqa: S608  (our own columns)
    "WHERE bucket_id = %s AND key = %s"
)
_SURROGATE = re.compile("[\ud800-\udfff]")
_NAMES = [name.strip('"') for name in rows.ENTRY_COLUMNS.split(", ")]

# When to try each row again that could not be repaired, in monotonic seconds.
_retry_at: dict[int, float] = process_state.resettable({})
_lock = threading.Lock()


def repair_rows(*row_ids: int) -> bool:
    """Repair these rows and those this process found damaged; return whether any was repaired.

    It asks members, so no transaction may be open.
    """
    damaged = sorted({*row_ids, *damaged_rows.pop_reported()})
    for row_id in damaged[ROWS_PER_BATCH:]:
        damaged_rows.report(row_id)
    with _lock:
        repaired = [_try_repair(row_id) for row_id in damaged[:ROWS_PER_BATCH]]
    return any(repaired)


def _try_repair(row_id: int) -> bool:
    """Repair a row, unless that failed a moment ago."""
    if clock.monotonic() < _retry_at.get(row_id, 0.0):
        return False
    with contextlib.suppress(EntryDamaged):
        if _repair(row_id):
            _retry_at.pop(row_id, None)
            return True
    _retry_at[row_id] = clock.monotonic() + RETRY_SECONDS
    return False


def unrepaired_row_ids() -> list[int]:
    """Return the first damaged rows that no member had when they were found."""
    noted = DamagedBody.objects.filter(repaired_at=None, is_needed=True).order_by("pk")
    row_ids = noted.values_list("entry_row", flat=True).exclude(entry_row=None)
    return [row_id for row_id in row_ids[:ROWS_PER_BATCH] if row_id is not None]


def merge_with_repair(batch: Batch) -> None:
    """Merge remote entries like `copy_on_join.merge_entries`, and repair damaged rows in their way.

    Raises:
        EntryDamaged: One cannot be repaired now.
    """
    try:
        copy_on_join.merge_entries(batch)
    except EntryDamaged as error:
        if not repair_rows(error.row_id):
            raise
        copy_on_join.merge_entries(batch)


def repair_dots(dots: Sequence[tuple[int, int]]) -> None:
    """Repair the damaged rows among these dots, which a comparison did not find here."""
    for actor, seq in dots:
        row_ids = ObjectVersion.objects.filter(actor=actor, seq=seq).values_list("pk", flat=True)
        rows.intact_entries(rows.read_rows(list(row_ids)))
    repair_rows()


def _repair(row_id: int) -> bool:
    """Repair a row; return whether it is intact now, or gone."""
    row = next(iter(rows.read_rows([row_id])), None)
    if row is None or row_sums.is_intact(row):
        _mark_repaired([row_id])
        return True
    if row_sums.has_wrong_latest_flag(row):
        # Only the flag for the latest version is wrong, and it can be recomputed.
        _commit_repair(partial(_recompute_latest, row[1], row[2]))
        return True
    damaged = _damaged_rows_of_key(row)
    for one in damaged:
        _quarantine(one)
    row_ids = [int(one[0]) for one in damaged]
    batches = _fetch_replacements(damaged)
    if not _has_replacements(damaged, batches):
        return False
    _commit_repair(partial(_replace, row_ids, row[1], row[2], batches))
    _mark_repaired(row_ids)
    logger.warning("fetched %s of bucket %s again from a member", row[2], row[1])
    return True


def _commit_repair(change: Callable[[], None]) -> None:
    """Change damaged rows. SQLite refuses that while their values differ from its own indexes."""
    try:
        commit.run(change)
    except DatabaseError as error:
        if not getattr(error.__cause__, "sqlite_errorname", "").startswith("SQLITE_CORRUPT"):
            raise
        logger.warning("rebuilding the database's indexes of objects; writes wait meanwhile")
        commit.run(partial(database.execute, "REINDEX storage_objectversion", ()))
        commit.run(change)


def _recompute_latest(bucket_id: int, key: str) -> None:
    _lock_key(bucket_id, key)
    versions.update_latest_flag(bucket_id, key, rows.read_siblings(bucket_id, key))


def _lock_key(bucket_id: int, key: str) -> None:
    name = Bucket.objects.filter(pk=bucket_id).values_list("name", flat=True).first() or ""
    rows.lock_shard(clock_shards.shard_of(name, key))


def _damaged_rows_of_key(row: database.Row) -> list[database.Row]:
    """Return a damaged row and the others of its key: none can be replaced while one is left."""
    of_key = database.fetch_all(_KEY_ROWS, (row[1], row[2])) if is_valid_text(row[2]) else []
    return [row, *(r for r in of_key if r[0] != row[0] and not row_sums.is_intact(r))]


def is_valid_text(value: object) -> bool:
    """Return whether a value can be a key; invalid UTF-8 arrives as surrogates."""
    return isinstance(value, str) and not _SURROGATE.search(value)


def _fetch_replacements(damaged: Sequence[database.Row]) -> list[Batch]:
    """Return what members hold under the dots of damaged rows, and of their key."""
    members = link_breakers.usable_members(
        node for node in cluster_selectors.routable() if not node.is_self
    )
    dots = Dots(dots=[(row[4], row[5]) for row in damaged])
    by_dot = call_many(members, ENTRIES_BY_DOT.parsed_by(decode_batch), dots)
    batches: list[Batch | None] = [*by_dot.answers.values()]
    bucket = Bucket.objects.filter(pk=damaged[0][1]).first()
    if bucket is not None and is_valid_text(damaged[0][2]):
        request = KeyRequest(bucket=bucket.name, key=damaged[0][2], digest="")
        batches += call_many(members, DIFFERING_VERSIONS, request).answers.values()
    return [batch for batch in batches if batch is not None and batch.events]


def _has_replacements(damaged: Sequence[database.Row], batches: Iterable[Batch]) -> bool:
    """Return whether members returned as many entries as are damaged here.

    An entry is recognised by its dot. If its dot is damaged too, it is among those that are not
    here.
    """
    received = {(event.actor, event.seq) for batch in batches for event in batch.events}
    named = received & {(row[4], row[5]) for row in damaged}
    others = [
        (actor, seq)
        for actor, seq in received - named
        if not ObjectVersion.objects.filter(actor=actor, seq=seq).exists()
    ]
    return len(named) + len(others) >= len(damaged)


def _replace(row_ids: Sequence[int], bucket_id: int, key: str, batches: Iterable[Batch]) -> None:
    _lock_key(bucket_id, key)
    # Changes such as tags belong to the dot of a version, not to its row, and stay.
    rows.delete_versions(row_ids, keeps_attributes=True)
    if is_valid_text(key):
        versions.update_latest_flag(bucket_id, key, rows.read_siblings(bucket_id, key))
    for batch in batches:
        copy_on_join.merge_page(batch)


def _quarantine(row: database.Row) -> None:
    """Save a damaged row in quarantine, and record the damage once."""
    if DamagedBody.objects.filter(entry_row=row[0], repaired_at=None).exists():
        return
    relative = Path("quarantine") / f"entry-{row[0]}.{clock.now_ms()}"
    path = Path(settings.RS3GW_DATA_DIR) / relative
    text = json.dumps(dict(zip(_NAMES, row, strict=True)), default=str, indent=1)
    try:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        bucket = Bucket.objects.filter(pk=row[1]).first()
        name = f"{bucket or row[1]}/{row[2]}".encode(errors="replace").decode()
        insert = partial(
            DamagedBody.objects.create,
            entry_row=row[0],
            entry=name.replace("\0", "?"),
            path=str(relative),
            size_bytes=len(text),
            reason="the index entry does not match its checksums",
            found_at=clock.utcnow(),
        )
        commit.run(insert)
    except DatabaseError, OSError:
        logger.exception(
            "row %s of the index is damaged, and the damage cannot be recorded", row[0]
        )


def _mark_repaired(row_ids: Sequence[int]) -> None:
    records = DamagedBody.objects.filter(entry_row__in=row_ids, repaired_at=None)
    if records.exists():
        commit.run(lambda: records.update(repaired_at=clock.utcnow()))


def delete_unrepairable_rows() -> int:
    """Delete the damaged rows that no member has; return how many.

    Their objects are lost then, and can be written again. The damaged rows stay in quarantine.
    """
    removed = 0
    while hopeless := [row_id for row_id in unrepaired_row_ids() if not _repair(row_id)]:
        for row_id in hopeless:
            for row in rows.read_rows([row_id]):
                damaged = _damaged_rows_of_key(row)
                row_ids = [int(one[0]) for one in damaged]
                commit.run(partial(_record_absence, damaged))
                _commit_repair(partial(_replace, row_ids, row[1], row[2], ()))
                DamagedBody.objects.filter(entry_row__in=row_ids).update(is_needed=False)
                removed += len(row_ids)
    return removed


def _record_absence(damaged: Sequence[database.Row]) -> None:
    """Protect the copies that other regions have of these rows, as far as their dots are intact."""
    for _id, _bucket_id, _key, _version_id, actor, seq, *_ in damaged:
        if isinstance(actor, int) and isinstance(seq, int):
            absent_changes.record(actor, seq, seq)
