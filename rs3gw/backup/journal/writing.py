"""Appends changed database rows to a journal on the disks, so that a lost database can be rebuilt.

A node with too few peers to protect its database keeps a backup of the database on some of its
object disks. The same disks, called *holders*, get a journal of the rows that have changed since
the backup. A recovery restores the backup and replays the journal.

In the normal case, a request changes some rows, and then:

1. Database triggers insert a *note* that names each changed row. Notes have ascending numbers,
   say 41 and 42. The journal's *position* is the number of the last note written so far, here 40.
2. Before it answers the request, the node calls `write_pending`. That function packs the rows of
   notes 41 and 42 into one encrypted record. Concurrent requests share a write (group commit).
3. The record is appended to the current journal file (`Segment`) on each holder, and the position
   becomes 42.

A holder that fails or is too slow is *passed over*: it gets no further records until its next
backup. That fails no request, even if no holder is left. Only the next backup then saves new
changes.

The other entry points are:

- `cut` and `position_on`, which a backup calls before and after its snapshot of the database.
- `keep_notes_few` and `keep_holders`, with which the background worker cleans up.

The node's processes share one `JournalState` with the position, the holders and a lock. Its `phase`
is `UNKNOWN` after a start, and then says whether the journal is `ON` or `OFF`.
"""

import logging
import secrets
import threading
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial

from django.conf import settings
from django.db import OperationalError

from rs3gw.backup.core import journal_format
from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup.core.journal_format import NONCE_BYTES, Span
from rs3gw.backup.journal import journal_keys, notes, opening, segments
from rs3gw.backup.journal.segments import Segment
from rs3gw.backup_status import index_copies, journal_state
from rs3gw.backup_status.journal_state import Holder, JournalState, Phase
from rs3gw.common import clock, commit_detection, node_confirmation, process_state
from rs3gw.storage.core.disk_states import Disk, DiskState
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.body_folders import BYTES_PER_SECOND_MIN, SLOW_SECONDS, disk_folder
from rs3gw.storage.disks.disk_threads import Call, DiskTimeout, threads_of

logger = logging.getLogger(__name__)
# How long a request waits for another thread's write of the journal before the request fails.
WAIT_SECONDS_MAX = 60.0
# A single late disk is passed over after `SLOW_SECONDS`. If several disks or all are late, the
# machine is more likely busy than broken, and each late disk gets up to this much time.
SEVERAL_LATE_SECONDS = 10.0
# How long `_report_passed_over` waits for a failed disk to store a marker file. That is enough for
# a disk that is only full, and short enough that a disk that hangs hardly delays the node's answer.
MARK_SECONDS = 0.25
# The longest error text that is kept for a disk, because the shared state has a fixed size.
PROBLEM_CHARS_MAX = 120
# The journal file to which this process appends on each disk, by disk ID. Each file is stored with
# a label, by which `_start_append` tells when to begin a new file.
_open_segments: dict[str, tuple[str, Segment]] = process_state.resettable({})


class _GroupCommit:
    """Lets the threads of one process share writes of the journal.

    One thread at a time runs a *round*, in which it writes all pending notes. Threads that arrive
    meanwhile wait, and one of them then runs the next round for all of them.
    """

    def __init__(self) -> None:
        self._changed = threading.Condition()
        # The numbers of the last round that has begun, and of the last that has succeeded.
        self._last_begun_round = self._last_successful_round = 0
        self._is_round_running = False
        # `commit_detection.marker()` returns a version of the database, which changes with each
        # commit. This is the version from just before the last successful round.
        self._written_version: object = None

    def take_part(self) -> None:
        """Block until the journal has everything that was committed before this call.

        The thread either waits for another thread's round, or runs a round itself. The call returns
        at once if nothing was committed since the last successful round began.
        """
        db_version = commit_detection.marker()
        # The version is None if this thread may see old data, for example inside a transaction.
        if db_version is not None and db_version == self._written_version:
            return
        with self._changed:
            # A running round does not count: it may have read the notes before our commit.
            wanted_round = self._last_begun_round + 1
            is_in_time = self._changed.wait_for(
                lambda: self._last_successful_round >= wanted_round or not self._is_round_running,
                WAIT_SECONDS_MAX,
            )
            if not is_in_time:
                raise OperationalError("the journal has not been written for a minute")
            if self._last_successful_round >= wanted_round:
                return
            # No other thread has run the wanted round, and none runs now, so this thread runs it.
            self._is_round_running = True
            self._last_begun_round += 1
        try:
            # Read the version again, because the round also covers the commits during the wait.
            db_version, state = commit_detection.marker(), journal_state.shared()
            with state.locked():
                _write_records(state)
            self._written_version, self._last_successful_round = (
                db_version,
                self._last_begun_round,
            )
        finally:
            # If the round has failed, only this thread gets the error. A waiting thread then finds
            # its round not done, and runs a new one.
            with self._changed:
                self._is_round_running = False
                self._changed.notify_all()


@process_state.resettable
@cache
def _group_commit_of(_data_dir: object) -> _GroupCommit:
    """Return this process's single `_GroupCommit` for a data directory."""
    return _GroupCommit()


def write_pending() -> None:
    """Write all committed changes to the journal, and return when each working holder has them.

    A node that was restored from a backup, or copied, writes no journal until an operator has
    confirmed that the node may run. The call then returns without an error, as it does while the
    journal is `OFF` or all holders are passed over.

    Raises:
        OperationalError: The database fails, or the journal has not been written for a minute.
    """
    if node_confirmation.is_confirmed():
        _group_commit_of(settings.RS3GW_DATA_DIR).take_part()


def cut(disk: Disk) -> int:
    """Begin new journal files on a disk, and make the disk a holder if it is none yet.

    A backup to the disk calls this before its snapshot, so that the older files can be deleted once
    the backup is complete. A holder that was passed over gets records again.

    Returns:
        The position after which the new files begin.
    """
    state = journal_state.shared()
    with state.locked():
        _write_records(state)
        holders = state.holders()
        old_holder = holders.get(disk.id)
        holders[disk.id] = Holder(
            # The position after which the disk has all records. It stays the same, unless the disk
            # is new or was passed over (has a `problem`).
            since=old_holder.since if old_holder and not old_holder.problem else state.position,
            # Each process sees this new token at its next append, and then begins a new file.
            cut=secrets.token_hex(4),
            # Kept to measure how much the journal grows from now on.
            cut_bytes=state.written_bytes,
        )
        state.set_holders(holders)
        return state.position


def position_on(disk: Disk, after: int) -> int:
    """Write all committed changes, check that a disk has them, and return the journal's position.

    A backup to the disk calls this after its snapshot, with the result of `cut` as `after`. A
    recovery from that backup must replay the journal at least up to the returned position.

    Raises:
        BackupError: The disk does not have all records after the position `after`.
    """
    state = journal_state.shared()
    with state.locked():
        _write_records(state)
        holder = state.holders().get(disk.id)
        has_all_records = holder is not None and not holder.problem and holder.since <= after
        if state.phase != Phase.ON or not has_all_records:
            problem = holder.problem if holder else ""
            raise BackupError(f"The journal on {disk.path} was interrupted. {problem}".strip())
        return state.position


def keep_notes_few() -> None:
    """Write the journal if many notes are waiting, and delete old notes from the database.

    Changes by background tasks leave notes too, but no request follows to write them. So the
    background worker calls this periodically. Notes that fit into one record are left to wait for
    the next request, so that an idle node does not wake its disks.
    """
    # False means that the journal is off, as on a node without backups of its database.
    if not index_copies.may_have_journal():
        return
    state = journal_state.shared()
    if state.phase == Phase.UNKNOWN or notes.has_backlog(state.position):
        write_pending()
    if state.phase == Phase.ON:
        notes.trim(state.position)


def keep_holders(disk_ids: set[str]) -> None:
    """Stop writing the journal to all disks except those with these IDs."""
    state = journal_state.shared()
    unwanted_ids = state.holders().keys() - disk_ids
    if unwanted_ids:
        with state.locked():
            holders = state.holders()
            state.set_holders(
                {holder_id: holders[holder_id] for holder_id in holders.keys() & disk_ids}
            )


def _write_records(state: JournalState) -> None:
    """Write all pending notes to the holders. The caller must hold the lock of `state`."""
    if state.phase == Phase.UNKNOWN:
        # Compare the database with the disks, which decides the phase.
        opening.resume(state)
    while state.phase == Phase.ON:
        # The changed rows of as many pending notes as fit into one record.
        batch = notes.read_after(state.position)
        if batch is None:
            # The database lacks the journal's last note, so an older database has replaced it.
            opening.stop_at_older_database(state)
            return
        # `batch.last` is the number of the batch's last note. Without new notes, write nothing.
        if batch.last > state.position:
            span = Span(
                after=state.position,
                last=batch.last,
                written_ms=clock.now_ms(),
                # If more notes are waiting, the database is consistent only after their records.
                is_consistent=batch.is_all,
            )
            key, nonce = journal_keys.current(), secrets.token_bytes(NONCE_BYTES)
            record = journal_format.seal(span, batch.changes, key.cipher_key, nonce)
            _append_to_holders(state, record, key.id)
            # The position advances even if no disk has taken the record, which is not tried again.
            # Appends are padded, so even a short record takes one block on the disk.
            state.advance(batch.last, size_bytes=max(len(record), journal_format.BLOCK_BYTES))
        if batch.is_all:
            return


def _append_to_holders(state: JournalState, record: bytes, key_id: str) -> None:
    """Append a record to all holders in parallel, and pass over those that fail or are late."""
    holders = state.holders()
    disks = {disk.id: disk for disk in disk_list.all_disks()}
    calls: dict[Disk, Call[None]] = {}
    # Why a disk is passed over from now on, by disk ID.
    new_problems: dict[str, str] = {}
    for disk_id, holder in holders.items():
        if holder.problem:
            # The disk is passed over already.
            continue
        disk = disks.get(disk_id)
        if disk and disk.is_working:
            calls[disk] = _start_append(disk, holder.cut, record, key_id)
        else:
            new_problems[disk_id] = "It does not work."
    _wait_for_appends(list(calls.values()))
    for disk, call in calls.items():
        if problem := _check_append(disk, call):
            new_problems[disk.id] = problem
    # Storing a `problem` in the shared state makes all processes skip the disk.
    if new_problems:
        new_holders = dict(holders)
        for disk_id, problem in new_problems.items():
            new_holders[disk_id] = replace(holders[disk_id], problem=problem)
        state.set_holders(new_holders)
    for disk_id, problem in new_problems.items():
        if disk_id in disks:
            _report_passed_over(disks[disk_id], problem, key_id)


def _wait_for_appends(calls: list[Call[None]]) -> None:
    """Wait briefly for each running append, and once more if several or all of them are late."""
    timeout_seconds = settings.RS3GW_DISK_TIMEOUT_SECONDS
    # `wait` returns whether the call is done. Its seconds count from the time at which an append of
    # this size should have ended, so the waits for several disks do not add up.
    late = [call for call in calls if not call.wait(min(SLOW_SECONDS, timeout_seconds))]
    # Wait longer if several disks are late, or if the only disk is.
    if len(late) > 1 or len(late) == len(calls):
        for call in late:
            call.wait(min(SEVERAL_LATE_SECONDS, timeout_seconds))


def _start_append(disk: Disk, cut_token: str, record: bytes, key_id: str) -> Call[None]:
    """Begin to append a record to one disk in another thread, and return the running call.

    Args:
        cut_token: The value that `cut` or `opening.resume` has last set for the disk.
        key_id: The ID of the key that has encrypted the record.
    """
    # A change in any of these three values begins a new journal file.
    label = f"{cut_token} {disk.path} {key_id}"
    open_label, segment = _open_segments.get(disk.id, ("", None))
    if segment is None or open_label != label or segment.is_full:
        segment = Segment(disk_folder(disk), key_id)
        _open_segments[disk.id] = label, segment
    # The journal has threads of its own, so that it never waits behind the files of objects.
    threads = threads_of(f"journal {disk.id}")
    expected_seconds = len(record) / BYTES_PER_SECOND_MIN
    return threads.submit(partial(segment.append, record), expected_seconds)


def _check_append(disk: Disk, call: Call[None]) -> str:
    """Return why an append has failed, or "" if the append has succeeded.

    A failure is also reported to the code that tracks the health of the disks.
    """
    if not call.is_done:
        disk_folder(disk).report(DiskState.SLOW, "It has not written the journal in time.")
        return "It has not answered in time."
    try:
        call.result()
    except OSError as error:
        disk_folder(disk).report_write_error(error)
        return f"{error.strerror}."[:PROBLEM_CHARS_MAX]
    return ""


def _report_passed_over(disk: Disk, problem: str, key_id: str) -> None:
    """Log that the journal goes on without a disk, and try to leave a marker file on that disk.

    The marker tells a recovery not to trust the end of the journal there. The disk's next backup
    makes the disk a holder again.
    """
    logger.warning("the journal goes on without %s: %s", disk.path or disk.id, problem)
    _open_segments.pop(disk.id, None)
    if disk.path:
        with suppress(DiskTimeout):
            mark = partial(segments.mark_passed_over, disk_folder(disk), key_id)
            threads_of(f"journal {disk.id}").submit(mark).wait(MARK_SECONDS)
