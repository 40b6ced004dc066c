"""What a lone node knows of the backups of its index on its object disks.

It is in a file: a row would be a change that needs the next backup.
"""

import json
from dataclasses import dataclass, field
from datetime import datetime
from pathlib import Path

from django.conf import settings

from replication.bodies import body_holders
from replication.repair.protection import protection_goal
from rs3gw.common import clock, identity, json_codec, unchanged_files
from rs3gw.common.crypto.secretbox import derive_key
from rs3gw.common.private_file import write_durably
from rs3gw.storage.disks import disk_list

FILE_NAME, SHOWN_KEY_FILE_NAME = "index-copies.json", "disk-key-shown"
LATE_SECONDS = 600.0
KEY_COMMAND = "rs3gw backup disk-key"
KEY_ADVICE = (
    f"`{KEY_COMMAND}` on the node prints its key. Keep that off the machine: without it, the disks "
    "cannot bring the node back."
)


@dataclass(slots=True, kw_only=True)
class Copy:
    """The backup on one disk.

    Attributes:
        made_at: It has all changes before this time; 0 until it is complete.
        mark: Differs from that of the index once that has changed.
        failures: In a row.
        returned_ms: That of the disk when the backup began there.
    """

    made_at: float = 0.0
    mark: str = ""
    tried_at: float = 0.0
    failures: int = 0
    problem: str = ""
    returned_ms: int = 0


@dataclass(slots=True, kw_only=True)
class State:
    """`copies` are by the ID of the disk.

    Attributes:
        behind_since: Since when a change or a disk waits for a backup; else 0.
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
    """The backup of a lone node's index on its object disks."""

    made_at: datetime | None
    disks: list[str]
    is_current: bool
    problem: str
    was_key_shown: bool
    key_command: str = KEY_COMMAND

    def summary(self) -> str:
        if self.made_at is None:
            return f"The first backup of the index on the disks is not made yet. {KEY_ADVICE}"
        unchanged = " Nothing has changed since." if self.is_current else ""
        return (
            f"The index was backed up to {', '.join(self.disks)} at {self.made_at:%F %T} UTC."
            f"{unchanged} {KEY_ADVICE}"
        )


def wanted_count() -> int:
    """Return on how many disks this node should keep the backup."""
    goal = protection_goal.current()
    return goal.disks + 1 if goal and disk_list.all_disks() and not is_ended() else 0


def is_ended() -> bool:
    """Return whether a recorded decision has ended the backup. A missing goal or disk is none."""
    goal, own = protection_goal.current(), identity.load().node_id
    if goal is None:
        return False
    return not goal.disks or any(one.node_id != own for one in body_holders.current_plan().members)


def status() -> IndexBackup | None:
    """Return None on a node that keeps no such backup."""
    if not wanted_count():
        return None
    state = load()
    copies = {
        disk.path: state.copies[disk.id]
        for disk in disk_list.all_disks()
        if disk.is_working and disk.id in state.copies
    }
    times = {path: one.made_at for path, one in copies.items() if one.made_at}
    problem = max((one.problem for one in copies.values()), default="")
    if not problem and 0 < state.behind_since < clock.now() - LATE_SECONDS:
        problem = f"It has been due for more than {LATE_SECONDS / 60:g} minutes."
    return IndexBackup(
        made_at=clock.from_ms(int(1000 * min(times.values()))) if times else None,
        disks=sorted(times),
        is_current=bool(times) and not state.behind_since,
        problem=problem,
        was_key_shown=_read(SHOWN_KEY_FILE_NAME) == key_fingerprint(),
    )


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
