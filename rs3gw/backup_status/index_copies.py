"""Keeps the node's record of the backups of its index on its object disks, and reports on them.

The index is the metadata of all objects, in the database. Every node of a region (a cluster) has
it. If the region has too few nodes for the index to survive the wanted number of failures, each
node keeps a backup on several of its own disks, with a journal of the later changes.
`rs3gw.backup.on_disks` writes those backups. This module has only what requests and status pages
need too: the record, the status and the key that encrypts the backups.

The record (`State`) is a JSON file in the data directory. It cannot be a row in the database,
because saving that row would be a change that calls for the next backup.

Each change in the journal has a position, a number that only grows. A `Holder` is a disk that gets
the journal. The protection goal says how many disks may fail without a loss (`goal.disks`). An
unconfirmed node is a restored or copied node that an operator has not confirmed yet.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from django.conf import settings
from django.db import OperationalError

from cluster import selectors as cluster
from replication.repair.protection import protection_goal
from rs3gw.backup_status import journal_state, key_holders
from rs3gw.backup_status.journal_state import Holder, Phase
from rs3gw.common import clock, json_codec, node_confirmation, unchanged_files
from rs3gw.common.crypto.secretbox import derive_key
from rs3gw.common.private_file import write_durably
from rs3gw.storage.core.disk_states import Disk
from rs3gw.storage.disks import disk_list

# The file with the `State`.
FILE_NAME = "index-copies.json"
# How long a backup may be due before the status reports that as a problem.
LATE_SECONDS = 600.0


@dataclass(slots=True, kw_only=True)
class Copy:
    """The record of the backup on one disk.

    Attributes:
        made_at: The Unix time before which the backup has all changes; 0 until it is complete.
        position: The journal's position at which the journal continues the backup; 0 without one.
        mark: The fingerprint of the index at the backup, which differs from the current one once
            the index has changed; "" until the node has a catalog of this disk's backup.
        basis: The fingerprint of the facts that the journal does not record, such as the secrets.
        tried_at: The Unix time of the last attempt.
        failures: The number of failed attempts in a row.
        problem: The error of the last attempt; "" after a success.
        returned_ms: A copy of `Disk.returned_ms`, taken when the disk's backups began. That field
            says when the disk last came back from an absence. If the two differ, the disk has been
            away since, and its backup cannot be trusted.
    """

    made_at: float = 0.0
    position: int = 0
    mark: str = ""
    basis: str = ""
    tried_at: float = 0.0
    failures: int = 0
    problem: str = ""
    returned_ms: int = 0


@dataclass(slots=True, kw_only=True)
class State:
    """The record of all backups on this node's disks.

    Attributes:
        copies: The backup on each disk, by the disk's ID.
        behind_since: The Unix time since which a backup has been due; 0 if none is due.
        serial: The time in the name of the newest backup. It grows even if the clock is set back.
        key_ids: The IDs of the keys that this node has used; empty if it keeps no backup.
        newer_serial: The serial of a backup that a restore has passed over. Only builds up to
            commit 6287348a have stored it.
    """

    copies: dict[str, Copy] = field(default_factory=dict)
    behind_since: float = 0.0
    serial: int = 0
    key_ids: list[str] = field(default_factory=list)
    newer_serial: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class IndexBackup:
    """The status of the index on the disks, for commands, the admin and the REST API.

    Attributes:
        disks: The paths of the disks that have every change that the node has acknowledged.
        made_at: The time of the oldest backup on those disks; None if there is none.
        is_current: Whether each disk that should have the index has all of it.
        problem: Why a disk lacks a part of the index; "" if no reason is known.
        key_threshold: How many drives give the node's key; 0 if they have no shares.
        spare_drives: How many more drives may fail before a node that has its key only in shares
            has lost it; None for any other node.
    """

    made_at: datetime | None
    disks: list[str]
    is_current: bool
    problem: str
    key_threshold: int
    spare_drives: int | None

    def not_covered(self) -> Iterator[str]:
        """Yield a sentence for each risk against which these backups do not protect."""
        # A sentence on where the backups are; "" while there is none.
        where = ""
        if self.made_at is None:
            yield f"The index, with the smallest objects: it is on no disk yet. {self._why_not()}"
        else:
            where = (
                f" The index was backed up to {', '.join(self.disks)} at {self.made_at:%F %T} UTC, "
                "and a journal there has each later change."
            )
        if not settings.RS3GW_KEY_ON_DISKS:
            yield (
                "The loss of the machine and of the key to its disks, as RS3GW_KEY_ON_DISKS is "
                f"false. `rs3gw backup disk-key` on the node prints that key.{where}"
            )
        elif self.key_threshold > 1:
            yield f"The theft of {self.key_threshold} drives: together they give the key.{where}"
        else:
            yield f"The theft of a drive: each must be enough to recover the node.{where}"
        if self.made_at is not None and not self.is_current:
            yield f"The index, if all of those disks fail with the database. {self._why_not()}"

    def _why_not(self) -> str:
        """Return a sentence that says why a disk lacks the index."""
        if not node_confirmation.is_confirmed():
            return "An unconfirmed node does not write it there."
        return self.problem or "The node is writing it."


def wanted_count() -> int:
    """Return on how many disks this node should keep its index: one more than may fail.

    Return 0 without a protection goal, without disks, or if the other nodes have enough copies.
    """
    goal = protection_goal.current()
    if not goal or not disk_list.all_disks() or is_ended():
        return 0
    return goal.disks + 1


def is_ended() -> bool:
    """Return whether the other nodes have enough copies of the index, so that the disks need none.

    A missing protection goal or a missing disk does not end the backups.
    """
    goal = protection_goal.current()
    # A node `is_counted` if it counts for the cluster's majorities: it has joined and has not left.
    members = cluster.snapshot().members
    other_node_count = sum(member.is_counted and not member.is_self for member in members)
    return goal is not None and other_node_count >= goal.disks


def may_have_journal() -> bool:
    """Return False if the journal is known to be off, so that a response need not wait for it.

    This is called for every response to a client, so it only reads memory once the node has
    started. The journal's phase is UNKNOWN after a start; without backups it is set to OFF here.

    Raises:
        OperationalError: The node has backups, but the journal's state file cannot be used.
    """
    try:
        # This is the journal's state that all processes of the node share, and not a `State`.
        journal = journal_state.shared()
    except OSError as error:
        if load().copies:
            raise OperationalError(f"the journal cannot be written: {error}") from None
        return False
    if journal.phase == Phase.UNKNOWN and not load().copies:
        with journal.locked():
            # Another process may have set the phase before this one got the lock.
            if journal.phase == Phase.UNKNOWN:
                journal.reset(Phase.OFF)
    return journal.phase != Phase.OFF


def current_disks(state: State) -> list[Disk]:
    """Return the working disks whose backup and journal have every acknowledged change."""
    holders = _holders()
    current = []
    for disk in disk_list.all_disks():
        holder, copy = holders.get(disk.id), state.copies.get(disk.id)
        if not disk.is_working or holder is None or copy is None:
            continue
        # The disk has the journal's records after the position `holder.since`.
        journal_continues_backup = copy.position >= holder.since
        was_away = copy.returned_ms != disk.returned_ms
        if journal_continues_backup and not holder.problem and not was_away:
            current.append(disk)
    return current


def _holders() -> dict[str, Holder]:
    """Return the disks that get the journal, by ID; none on an unconfirmed node or an error."""
    try:
        return journal_state.shared().holders() if node_confirmation.is_confirmed() else {}
    except OSError:
        return {}


def status() -> IndexBackup | None:
    """Return the status of the index on the disks; None if the node keeps none there."""
    wanted_disk_count = wanted_count()
    if not wanted_disk_count:
        return None
    state = load()
    up_to_date = current_disks(state)
    # The working disks that were chosen for a backup, whether it is up to date or not.
    chosen = [disk for disk in disk_list.all_disks() if disk.is_working and disk.id in state.copies]
    made_at = min((state.copies[disk.id].made_at for disk in up_to_date), default=0.0)
    is_on_enough_disks = bool(up_to_date) and len(up_to_date) >= min(wanted_disk_count, len(chosen))
    shares, wanted_shares = key_holders.load(), key_holders.wanted(wanted_disk_count)
    needs_shares = shares.threshold and key_holders.is_only_in_shares()
    return IndexBackup(
        made_at=clock.from_ms(int(1000 * made_at)) if up_to_date else None,
        disks=sorted(disk.path for disk in up_to_date),
        is_current=is_on_enough_disks and shares.fulfils(wanted_shares),
        problem=next(_problems(state, chosen), shares.problem),
        key_threshold=wanted_shares.threshold,
        spare_drives=shares.spare_drives() if needs_shares else None,
    )


def _problems(state: State, disks: list[Disk]) -> Iterator[str]:
    """Yield the known problems with the backups and the journal on these disks."""
    holders = _holders()
    for disk in disks:
        if problem := state.copies[disk.id].problem:
            yield problem
        if disk.id in holders and holders[disk.id].problem:
            yield f"The journal goes on without {disk.path}. {holders[disk.id].problem}"
    is_backup_due = state.behind_since > 0
    if is_backup_due and state.behind_since < clock.now() - LATE_SECONDS:
        yield f"A backup has been due for more than {LATE_SECONDS / 60:g} minutes."


def key(secret_key: str = "") -> str:
    """Return the key that encrypts the backups, derived from `secret_key` or the node's own.

    As the key is derived and not random, it stays the same when the node is restored from any
    backup.
    """
    return derive_key(secret_key or settings.SECRET_KEY, "index-on-disks").hex()


def load() -> State:
    """Read the state from its file; return an empty state if the file is absent or damaged."""
    if not (text := _read(FILE_NAME)):
        return State()
    try:
        return json_codec.decode(State, json.loads(text))
    except ValueError:
        return State()


def save(state: State) -> None:
    """Write the state durably, unless it is unchanged."""
    if state != load():
        write_durably(_path(FILE_NAME), json.dumps(json_codec.encode(state)))


def _read(name: str) -> str:
    """Return the text of a file in the data directory; "" if the file is absent."""
    try:
        # The bytes are cached until the file changes. Latin-1 can decode even a damaged file.
        return unchanged_files.read_bytes(_path(name)).decode("latin-1")
    except FileNotFoundError:
        return ""


def _path(name: str) -> Path:
    return Path(settings.RS3GW_DATA_DIR) / name
