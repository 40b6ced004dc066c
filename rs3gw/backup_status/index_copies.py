"""What a node knows of its index on its object disks: a backup, and the journal since then.

It is in a file: a row would be a change that needs the next backup.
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
from rs3gw.backup_status import journal_state
from rs3gw.backup_status.journal_state import Holder, Phase
from rs3gw.common import clock, json_codec, node_confirmation, unchanged_files
from rs3gw.common.crypto.secretbox import derive_key
from rs3gw.common.private_file import write_durably
from rs3gw.storage.core.disk_states import MARKER_NAME, Disk
from rs3gw.storage.disks import disk_list

FILE_NAME, SHOWN_KEY_FILE_NAME = "index-copies.json", "disk-key-shown"
LATE_SECONDS = 600.0
KEY_COMMAND = "rs3gw backup disk-key"


@dataclass(slots=True, kw_only=True)
class Copy:
    """The backup on one disk.

    Attributes:
        made_at: It has all changes before this time; 0 until it is complete.
        position: Where the journal continues it; 0 if none does.
        mark: Differs from that of the index once that has changed; "" without a catalog.
        basis: Differs once something has changed that the journal does not have.
        failures: In a row.
        returned_ms: That of the disk when the backup began there.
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
    """`copies` are by the ID of the disk.

    Attributes:
        behind_since: Since when a backup is due; else 0.
        serial: The time in the name of the newest backup. It grows whatever the clock does.
        key_ids: Those of the keys that this node has used; empty if it keeps no backup.
        newer_serial: Stored up to 6287348a: that of a backup that a restore has passed over.
    """

    copies: dict[str, Copy] = field(default_factory=dict)
    behind_since: float = 0.0
    serial: int = 0
    key_ids: list[str] = field(default_factory=list)
    newer_serial: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class IndexBackup:
    """A node's index on its object disks.

    Attributes:
        disks: Those that have every change that the node has answered.
        made_at: The time of their oldest backup.
        is_current: No disk that should have the index lacks a part of it.
    """

    made_at: datetime | None
    disks: list[str]
    is_current: bool
    problem: str
    was_key_shown: bool
    key_command: str = KEY_COMMAND

    def not_covered(self) -> Iterator[str]:
        where = ""
        if self.made_at is None:
            yield f"The index, with the smallest objects: it is on no disk yet. {self._why_not()}"
        else:
            where = (
                f" The index was backed up to {', '.join(self.disks)} at {self.made_at:%F %T} UTC, "
                "and a journal there has each later change."
            )
        if is_key_on_disks():
            yield f"The theft of a drive: the node's key lies beside its index.{where}"
        else:
            yield (
                f"The loss of the machine and of the key to its disks. `{KEY_COMMAND}` on the node "
                f"prints that key: keep it off the machine.{where}"
            )
        if where and not self.is_current:
            yield f"The index, if all of those disks fail with the database. {self._why_not()}"

    def _why_not(self) -> str:
        if not node_confirmation.is_confirmed():
            return "An unconfirmed node does not write it there."
        return self.problem or "The node is writing it."


def wanted_count() -> int:
    """Return on how many disks this node should keep its index."""
    goal = protection_goal.current()
    return goal.disks + 1 if goal and disk_list.all_disks() and not is_ended() else 0


def is_ended() -> bool:
    """Return whether the nodes alone have enough copies. A missing goal or disk ends nothing."""
    goal = protection_goal.current()
    others = sum(one.is_counted and not one.is_self for one in cluster.snapshot().members)
    return goal is not None and others >= goal.disks


def may_have_journal() -> bool:
    """Every answer asks this, so it only reads memory once the node has started."""
    try:
        state = journal_state.shared()
    except OSError as error:
        if load().copies:
            raise OperationalError(f"the journal cannot be written: {error}") from None
        return False
    if state.phase == Phase.UNKNOWN and not load().copies:
        with state.locked():
            if state.phase == Phase.UNKNOWN:
                state.reset(Phase.OFF)
    return state.phase != Phase.OFF


def current_disks(state: State) -> list[Disk]:
    """Return the working disks whose backup and journal have all that the node has answered."""
    holders = _holders()
    return [
        disk
        for disk in disk_list.all_disks()
        if disk.is_working
        and (holder := holders.get(disk.id))
        and (copy := state.copies.get(disk.id))
        and not holder.problem
        and copy.position >= holder.since
        and copy.returned_ms == disk.returned_ms
    ]


def _holders() -> dict[str, Holder]:
    try:
        return journal_state.shared().holders() if node_confirmation.is_confirmed() else {}
    except OSError:
        return {}


def status() -> IndexBackup | None:
    """Return None on a node that does not keep its index on its disks."""
    if not (count := wanted_count()):
        return None
    state = load()
    disks = current_disks(state)
    chosen = [one for one in disk_list.all_disks() if one.is_working and one.id in state.copies]
    made_at = min((state.copies[disk.id].made_at for disk in disks), default=0.0)
    return IndexBackup(
        made_at=clock.from_ms(int(1000 * made_at)) if disks else None,
        disks=sorted(disk.path for disk in disks),
        is_current=bool(disks) and len(disks) >= min(count, len(chosen)),
        problem=next(_problems(state, chosen), ""),
        was_key_shown=_read(SHOWN_KEY_FILE_NAME) == key_fingerprint(),
    )


def _problems(state: State, disks: list[Disk]) -> Iterator[str]:
    holders = _holders()
    for disk in disks:
        if problem := state.copies[disk.id].problem:
            yield problem
        if disk.id in holders and holders[disk.id].problem:
            yield f"The journal goes on without {disk.path}. {holders[disk.id].problem}"
    if 0 < state.behind_since < clock.now() - LATE_SECONDS:
        yield f"A backup has been due for more than {LATE_SECONDS / 60:g} minutes."


def is_key_on_disks() -> bool:
    """Return whether the node has nothing but its disks, so that they need its key."""
    return settings.RS3GW_HAS_OWN_KEY and _path(MARKER_NAME).exists()


def key(secret_key: str = "") -> str:
    """It follows from the secret key, so a restore of any backup leaves it the same."""
    return derive_key(secret_key or settings.SECRET_KEY, "index-on-disks").hex()


def key_fingerprint() -> str:
    return derive_key(key(), "fingerprint")[:8].hex()


def note_key_shown() -> None:
    write_durably(_path(SHOWN_KEY_FILE_NAME), key_fingerprint(), mode=0o644)


def has_key_changed() -> bool:
    """Return whether the key that a person has kept no longer opens the backup."""
    return _read(SHOWN_KEY_FILE_NAME) not in ("", key_fingerprint())


def load() -> State:
    if not (text := _read(FILE_NAME)):
        return State()
    try:
        return json_codec.decode(State, json.loads(text))
    except ValueError:
        return State()


def save(state: State) -> None:
    if state != load():
        write_durably(_path(FILE_NAME), json.dumps(json_codec.encode(state)))


def _read(name: str) -> str:
    try:
        return unchanged_files.read_bytes(_path(name)).decode("latin-1")
    except FileNotFoundError:
        return ""


def _path(name: str) -> Path:
    return Path(settings.RS3GW_DATA_DIR) / name
