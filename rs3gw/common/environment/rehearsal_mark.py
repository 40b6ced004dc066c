"""Marks a data directory as that of a rehearsal, for good. The settings read it at every start.

Either of two files is enough: one counts whatever it contains, and the other is the mark of an
unconfirmed node, which 0.3.0 heeds too.
"""

import json
import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from rs3gw.common import clock, identity, json_codec, path_checks
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.private_file import write_durably
from rs3gw.common.units import format_duration

FILE_NAME = "rehearsal.json"
UNCONFIRMED_FILE_NAME = "unconfirmed.json"
CAUSE = "rehearsal"
REASON = "It is the rehearsal of a restore."
EFFECT = "It serves a backup, and changes nothing outside itself. What you write here stays here."
REFUSAL = "This node is a rehearsal, and changes nothing outside itself."
FLAG = "--rehearsal"
# With production's values, these would make it a part of production, or send its users there.
_FIXED_VARIABLES = {
    "RS3GW_CLUSTER_ENABLED": "false",
    "RS3GW_CLUSTER_SEED_NODES": "",
    "RS3GW_CLUSTER_TLS": "off",
    "RS3GW_CLUSTER_TLS_DIR": "",
    "RS3GW_JOIN_TOKEN": "",
    "RS3GW_PUBLIC_URL": "",
    "RS3GW_BROKER_URL": "",
    "CELERY_BROKER_URL": "",
    "OTEL_EXPORTER_OTLP_ENDPOINT": "",
    "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT": "",
}
_process_started_at = clock.monotonic()


class WrongDirectory(Rs3gwError):
    """A rehearsal and a real node never take each other's place."""

    code = "WrongDirectory"


@dataclass(frozen=True, slots=True, kw_only=True)
class Record:
    """What was restored, and how long that took. Times are Unix seconds; None is unknown.

    Attributes:
        importing_buckets: The buckets of which the backup lacks objects, because an import had not
            copied them yet.
    """

    backup: str = ""
    backup_made_at: float | None = None
    restored_at: float | None = None
    restore_seconds: float | None = None
    start_seconds: float | None = None
    importing_buckets: tuple[str, ...] = ()

    @property
    def serving_after_seconds(self) -> float | None:
        if self.restore_seconds is None or self.start_seconds is None:
            return None
        return round(self.restore_seconds + self.start_seconds, 1)

    def describe_time(self) -> str:
        if self.restore_seconds is None:
            return "The restore has not finished, or the record of it is lost."
        restore = format_duration(self.restore_seconds)
        if self.serving_after_seconds is None:
            return f"The restore took {restore}. The node has not started yet."
        return (
            f"It took {format_duration(self.serving_after_seconds)} to serve: {restore} for the "
            f"restore, and {format_duration(self.start_seconds or 0)} for the first start."
        )


def exists(data_dir: Path) -> bool:
    # A directory that cannot be entered is no rehearsal: the start refuses it for that reason.
    has_file = path_checks.seems_to_exist(f"{data_dir}/.") and path_checks.may_exist(
        data_dir / FILE_NAME
    )
    return has_file or _is_cause_stored(data_dir)


def load(data_dir: Path) -> Record:
    try:
        return json_codec.decode(Record, json.loads((data_dir / FILE_NAME).read_bytes()))
    except OSError, ValueError:
        return Record()


def save(data_dir: Path, record: Record) -> None:
    data_dir.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_durably(data_dir / FILE_NAME, json.dumps(asdict(record)), mode=0o644)
    unconfirmed = {"cause": CAUSE, "reason": REASON, "needs_person": True}
    write_durably(data_dir / UNCONFIRMED_FILE_NAME, json.dumps(unconfirmed), mode=0o644)


def record_start(data_dir: Path) -> None:
    """Note how long the first start took, and mend a damaged file; a full disk is no obstacle."""
    record = load(data_dir)
    if record.start_seconds is None:
        record = replace(record, start_seconds=round(process_age_seconds(), 1))
    with suppress(OSError):
        save(data_dir, record)


def process_age_seconds() -> float:
    return clock.monotonic() - _process_started_at


def require_restorable(data_dir: Path, *, is_rehearsal: bool) -> None:
    """Raise `WrongDirectory` if a restore would turn a node into a rehearsal, or the reverse."""
    if exists(data_dir) and not is_rehearsal:
        raise WrongDirectory(
            f"{data_dir} belongs to a rehearsal, which never becomes a real node. Restore into an "
            "empty data directory."
        )
    if (
        is_rehearsal
        and not exists(data_dir)
        and path_checks.may_exist(data_dir / identity.FILE_NAME)
    ):
        raise WrongDirectory(
            f"{data_dir} has the data of a real node. Nothing was changed. Give the rehearsal an "
            "empty folder: with `rs3gw setup --dir FOLDER`, or in RS3GW_DATA_DIR."
        )


def isolate_settings(data_dir: Path, args: Sequence[str]) -> bool:
    """Return whether this process is a rehearsal's; if so, fix the variables that it must have."""
    # argparse accepts the beginning of a flag.
    has_flag = any(word.startswith("--reh") and FLAG.startswith(word) for word in args)
    if has_flag and list(args[:2]) == ["backup", "restore"]:
        require_restorable(data_dir, is_rehearsal=True)
    elif not exists(data_dir):
        return False
    for name, value in _FIXED_VARIABLES.items():
        os.environ.pop(f"{name}_FILE", None)
        os.environ[name] = value
    return True


def _is_cause_stored(data_dir: Path) -> bool:
    try:
        return bool(json.loads((data_dir / UNCONFIRMED_FILE_NAME).read_bytes())["cause"] == CAUSE)
    except OSError, ValueError, LookupError, TypeError:
        return False
