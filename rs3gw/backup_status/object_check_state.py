"""How far a rehearsal is with reading all objects. It is kept in files, which no restore brings."""

import json
import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from enum import StrEnum
from pathlib import Path

from django.conf import settings

from rs3gw.common import json_codec
from rs3gw.common.private_file import locked_directory, write_durably


class CheckState(StrEnum):
    NOT_STARTED = "not_started"
    RUNNING = "running"
    STOPPED = "stopped"
    DONE = "done"


@dataclass(frozen=True, slots=True, kw_only=True)
class UnreadableObject:
    """A version that could not be read."""

    bucket: str
    key: str
    version_id: str
    reason: str


@dataclass(slots=True, kw_only=True)
class Check:
    """A walk over the rows of all versions, from behind `after_row` up to `last_row`.

    Attributes:
        run: Tells it from a check that was started later.
        partial_bytes: What has been read of the next version.
        list_bytes: The length of the list of unreadable objects. A crash may leave more.
    """

    run: str = ""
    state: CheckState = CheckState.NOT_STARTED
    after_row: int = 0
    last_row: int = 0
    total_objects: int = 0
    total_bytes: int = 0
    done_objects: int = 0
    done_bytes: int = 0
    partial_bytes: int = 0
    unreadable_objects: int = 0
    undecrypted_objects: int = 0
    list_bytes: int = 0
    worked_seconds: float = 0.0


def folder() -> Path:
    return Path(settings.RS3GW_DATA_DIR, "object-check")


def load() -> Check:
    try:
        return json_codec.decode(Check, json.loads((folder() / "state.json").read_bytes()))
    except OSError, ValueError:
        return Check()


@contextmanager
def locked() -> Iterator[Check]:
    """Yield the stored check; nobody else saves one meanwhile."""
    folder().mkdir(mode=0o700, exist_ok=True)
    with locked_directory(folder()):
        yield load()


def save(check: Check, newly_unreadable: Sequence[UnreadableObject] = ()) -> None:
    if newly_unreadable:
        lines = "".join(f"{json.dumps(asdict(one))}\n" for one in newly_unreadable)
        with (folder() / "unreadable.jsonl").open("ab") as file:
            file.truncate(check.list_bytes)
            check.list_bytes += file.write(lines.encode())
            file.flush()
            os.fsync(file.fileno())
        check.unreadable_objects += len(newly_unreadable)
    write_durably(folder() / "state.json", json.dumps(asdict(check)))


def unreadable(check: Check, *, cursor: int, limit: int) -> tuple[list[UnreadableObject], int]:
    """Return a page of the list, and the cursor of the next one; 0 if there is none."""
    found: list[UnreadableObject] = []
    with suppress(OSError, ValueError), (folder() / "unreadable.jsonl").open("rb") as file:
        file.seek(min(cursor, check.list_bytes))
        while file.tell() < check.list_bytes:
            if len(found) == limit:
                return found, file.tell()
            found.append(json_codec.decode(UnreadableObject, json.loads(file.readline())))
    return found, 0


def forget() -> None:
    shutil.rmtree(folder(), ignore_errors=True)
