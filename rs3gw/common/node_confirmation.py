"""Whether this node is confirmed as a node of its region, or may be a second one beside it.

A node that was restored or copied has the keys and the rules of the original, which may still run.
Until it is confirmed it serves reads and acts on nothing outside its data directory. Three places
enforce that: `run_records` skips tasks, `cluster.peer.auth` refuses other nodes, and each client
of another server checks here before it sends.

A rehearsal is unconfirmed for good. It asks no other node anything, and `connection_guard` refuses
the connections of a client that does not check here.

The mark is a file and not a row, because a copied data directory may use the original's database.
"""

import json
import logging
import secrets
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from pathlib import Path

from django.conf import settings

from rs3gw.common import clock, identity, path_checks, process_state
from rs3gw.common.environment import rehearsal_mark
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import audit_trail
from rs3gw.common.private_file import locked_directory, sync_directory, write_durably

logger = logging.getLogger(__name__)
FILE_NAME = rehearsal_mark.UNCONFIRMED_FILE_NAME
FRESH_SECONDS = 1.0
# Two of the reasons why a node is unconfirmed, as they are stored and shown to the operator.
RESTORED = "It was restored from a backup."
INTERRUPTED = "Its recovery from the disks was interrupted."
HOW_TO_CONFIRM = "If it replaces the original, confirm it in the admin or with `rs3gw confirm`."
EFFECT = "It serves reads, but does not replicate, expire or move objects, or send notifications."
NOTHING_SENT = f"This node was restored or copied, and sends nothing. {HOW_TO_CONFIRM}"
_S3_READS = ("Get", "Head", "List")
# When each data directory was last found without a mark.
_confirmed_at: dict[Path, float] = process_state.resettable({})


class NodeUnconfirmed(Rs3gwError):
    """This node may not do that until it is confirmed."""

    code = "NodeUnconfirmed"
    retryable = True
    default_message = NOTHING_SENT


class CannotConfirm(Rs3gwError):
    """This node cannot be confirmed now."""

    code = "CannotConfirm"


class Cause(StrEnum):
    RESTORED = "restored"
    COPIED = "copied"
    REHEARSAL = rehearsal_mark.CAUSE


@dataclass(frozen=True, slots=True, kw_only=True)
class Mark:
    """Why this node is unconfirmed.

    Attributes:
        reason: A sentence for people.
        since: When it was marked, in Unix seconds.
        token: Lets the node recognise itself when it asks who answers at an address.
        shared_actor: The writer id that it has in common with the original; 0 if it has its own.
        original_address: The cluster address that the original had.
        obstacle: Why the members of its region have not confirmed it; "" while that is open.
        needs_person: The members may not confirm it any more, because the original was running.
        former_members: The cluster addresses of the members that the restore has removed.
    """

    cause: str
    reason: str
    since: float = 0.0
    token: str = ""
    shared_actor: int = 0
    original_address: str = ""
    obstacle: str = ""
    needs_person: bool = False
    former_members: list[str] = field(default_factory=list)


def is_confirmed() -> bool:
    """Return whether this node may act. A mark by another process counts within a second."""
    if settings.RS3GW_STAY_UNCONFIRMED or settings.IS_REHEARSAL:
        return False
    directory, now = settings.RS3GW_DATA_DIR, clock.monotonic()
    if 0 <= now - _confirmed_at.get(directory, float("-inf")) < FRESH_SECONDS:
        return True
    try:
        is_marked = has_unconfirmed_mark()
    except OSError:
        # A failing disk changes nothing: it neither confirms a node, nor stops a confirmed one.
        return directory in _confirmed_at
    if is_marked:
        _confirmed_at.pop(directory, None)
        return False
    _confirmed_at[directory] = now
    return True


def has_unconfirmed_mark() -> bool:
    return any(map(path_checks.exists, (_path(), _path().with_name(rehearsal_mark.FILE_NAME))))


def was_recovery_interrupted() -> bool:
    """Return whether the node is unconfirmed because a recovery from its disks has not ended."""
    mark = unconfirmed_mark()
    return mark is not None and mark.reason == INTERRUPTED


def is_rehearsal() -> bool:
    return settings.IS_REHEARSAL or (not is_confirmed() and rehearsal_mark.exists(_path().parent))


def mark_rehearsal() -> None:
    rehearsal_mark.save(_path().parent, rehearsal_mark.load(_path().parent))
    _confirmed_at.clear()


def unconfirmed_mark() -> Mark | None:
    """Return why this node is unconfirmed; None if it is confirmed."""
    if is_confirmed():
        return None
    if is_rehearsal():
        since = rehearsal_mark.load(_path().parent).restored_at or 0.0
        return Mark(cause=Cause.REHEARSAL, reason=rehearsal_mark.REASON, since=since)
    try:
        return Mark(**json.loads(_path().read_text(encoding="utf-8")))
    except OSError, ValueError, TypeError:
        if is_confirmed():
            return None
        return Mark(cause=Cause.RESTORED, reason="It was restored or copied.")


def mark_unconfirmed(
    cause: Cause = Cause.RESTORED,
    reason: str = RESTORED,
    *,
    shared_actor: int = 0,
) -> None:
    """Keep this node from deleting, sending and notifying until `confirm` is called."""
    token, now = secrets.token_hex(16), clock.now()
    save(Mark(cause=cause, reason=reason, since=now, token=token, shared_actor=shared_actor))


def record_blocking_reason(obstacle: str, *, needs_person: bool = False) -> None:
    """Record why the members of the region do not confirm this node."""
    mark = unconfirmed_mark()
    if mark is not None and (mark.obstacle, mark.needs_person) != (obstacle, needs_person):
        if obstacle:
            logger.warning("this node stays unconfirmed. %s", obstacle)
        save(replace(mark, obstacle=obstacle, needs_person=needs_person), is_update=True)


def save(mark: Mark | None, *, is_update: bool = False) -> None:
    """Store a mark, or remove it. An update does not undo a confirmation made meanwhile."""
    if is_rehearsal():
        return
    directory = Path(settings.RS3GW_DATA_DIR)
    directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    with locked_directory(directory):
        if mark is None:
            _path().unlink(missing_ok=True)
            sync_directory(directory)
        elif not is_update or has_unconfirmed_mark():
            write_durably(_path(), json.dumps(asdict(mark)), mode=0o644)
    _confirmed_at.clear()


def confirm(by: str = "a person") -> None:
    """Let this node act as a node of its region; raises `CannotConfirm` if that is ruled out."""
    if is_confirmed():
        return
    if refusal := why_not_confirmable():
        raise CannotConfirm(refusal)
    save(None)
    name = identity.load().node_id
    audit_trail.record_change("node", name, {"is_confirmed": False}, {"is_confirmed": True})
    logger.warning("this node was confirmed by %s: its background work starts", by)


def why_not_confirmable() -> str:
    if is_rehearsal():
        return (
            "A rehearsal cannot be confirmed. To bring the region back, restore it into an empty "
            "folder or machine without --rehearsal."
        )
    if not settings.RS3GW_STAY_UNCONFIRMED:
        return ""
    return (
        "RS3GW_STAY_UNCONFIRMED is set, as it is for `rs3gw backup open`. To confirm this node, "
        "start it without that setting."
    )


def require_confirmed() -> None:
    """Raise `NodeUnconfirmed` unless this node may send."""
    if not is_confirmed():
        raise NodeUnconfirmed(why_nothing_is_sent())


def why_nothing_is_sent() -> str:
    return rehearsal_mark.REFUSAL if is_rehearsal() else NOTHING_SENT


def allows_s3_operation(name: str) -> bool:
    """Return whether this node may call an operation of another S3 server, such as `PutObject`."""
    return name.startswith(_S3_READS) or is_confirmed()


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME
