"""What a rehearsal has shown so far, for the overview, its page, REST and the command."""

from dataclasses import dataclass, field
from datetime import datetime

from django.conf import settings

from rs3gw.backup_status import object_check_state
from rs3gw.backup_status.core import import_notices
from rs3gw.backup_status.object_check_state import Check, CheckState, UnreadableObject
from rs3gw.common import clock, node_confirmation
from rs3gw.common.environment import rehearsal_mark
from rs3gw.common.units import format_bytes, format_duration

PAGE_OBJECTS = 100
REHEARSE_AGAIN = "Back up production when the import has copied everything, and rehearse again."


@dataclass(frozen=True, slots=True, kw_only=True)
class Rehearsal:
    """Whether this node is the rehearsal of a restore, its times, and the check of its objects."""

    is_rehearsal: bool
    backup: str = ""
    backup_made_at: datetime | None = None
    importing_buckets: list[str] = field(default_factory=list)
    backup_problem: str = ""
    restore_seconds: float | None = None
    start_seconds: float | None = None
    serving_after_seconds: float | None = None
    time_summary: str = ""
    check_state: str = CheckState.NOT_STARTED
    check_summary: str = ""
    check_seconds: float = 0.0
    total_objects: int = 0
    total_bytes: int = 0
    done_objects: int = 0
    done_bytes: int = 0
    undecrypted_objects: int = 0
    unreadable_objects: int = 0
    unreadable: list[UnreadableObject] = field(default_factory=list)
    next_cursor: int | None = None


def current(cursor: int = 0) -> Rehearsal:
    if not node_confirmation.is_rehearsal():
        return Rehearsal(is_rehearsal=False)
    record, check = rehearsal_mark.load(settings.RS3GW_DATA_DIR), object_check_state.load()
    page, next_cursor = object_check_state.unreadable(check, cursor=cursor, limit=PAGE_OBJECTS)
    made_at = record.backup_made_at
    return Rehearsal(
        is_rehearsal=True,
        backup=record.backup,
        backup_made_at=clock.from_ms(int(made_at * 1000)) if made_at else None,
        importing_buckets=list(record.importing_buckets),
        backup_problem=import_notices.with_advice(record.importing_buckets, REHEARSE_AGAIN),
        restore_seconds=record.restore_seconds,
        start_seconds=record.start_seconds,
        serving_after_seconds=record.serving_after_seconds,
        time_summary=record.describe_time(),
        check_state=check.state,
        check_summary=_describe(check),
        check_seconds=round(check.worked_seconds, 1),
        total_objects=check.total_objects,
        total_bytes=check.total_bytes,
        done_objects=check.done_objects,
        done_bytes=check.done_bytes + check.partial_bytes,
        undecrypted_objects=check.undecrypted_objects,
        unreadable_objects=check.unreadable_objects,
        unreadable=page,
        next_cursor=next_cursor or None,
    )


def _describe(check: Check) -> str:
    if check.state is CheckState.NOT_STARTED:
        return "The objects have not been checked yet."
    if not check.total_objects:
        return "There are no objects to check: the backup has none."
    text = (
        f"Objects checked: {check.done_objects:,} of {check.total_objects:,} "
        f"({format_bytes(check.done_bytes + check.partial_bytes)} of "
        f"{format_bytes(check.total_bytes)}) in {format_duration(check.worked_seconds)}."
    )
    if check.state is CheckState.STOPPED:
        text += " The check was stopped."
    if check.unreadable_objects:
        text += f" Unreadable: {check.unreadable_objects:,}."
    elif check.state is CheckState.DONE:
        text += " All are readable."
    if count := check.undecrypted_objects:
        text += f" Intact, but not decrypted because only their clients have the key: {count:,}."
    return text
