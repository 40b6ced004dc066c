"""Gives all nodes of a region the records of browsers' logins. Paired regions get none.

Each node numbers its own registers, and uses one again when its login has ended or expired, so
their number does not grow with time. A record's name is that of its register and its `turn` there.
"""

import hashlib
from contextlib import suppress
from functools import partial
from itertools import count
from typing import TypedDict

from django.conf import settings
from django.db import transaction

from cluster import selectors as cluster
from replication.log import registers
from replication.log.errors import WriteRefused
from replication.log.writes import write_modes
from replication.log.writes.register_writes import write_register
from rs3gw.common import clock, identity, node_confirmation
from rs3gw.common.logs import audit_trail
from rs3gw.common.releases import Level
from rs3gw.people import sources
from rs3gw.people.login_records import LoginRecord
from rs3gw.storage.clock_shards import CONTROL_SHARD
from rs3gw.storage.rows import lock_shard

# A further login of the same person at the same node ends their oldest one.
LOGINS_PER_PERSON_MAX = 100


class LoginValue(TypedDict):
    """`turn` grows with each login in the register. `record` is None after a logout."""

    turn: int
    expires_ms: int
    record: LoginRecord | None


def can_share() -> bool:
    """Return whether this node may write now, and all other nodes know these registers."""
    if not settings.RS3GW_CLUSTER_ENABLED:
        return False
    return not cluster.write_refusal_reason() and not cluster.nodes_below(Level.V0_6_0)


def create(record: LoginRecord) -> str:
    """Store a login at all nodes that are up; return its name, or "" if it must stay here."""
    if not can_share():
        return ""
    now_ms, expires_ms = clock.now_ms(), clock.now_ms() + 1000 * settings.SESSION_COOKIE_AGE
    with suppress(WriteRefused), transaction.atomic():
        lock_shard(CONTROL_SHARD)
        register = _free_register(record["username"])
        former = LOGINS.read(register)
        # With the time, the turn also grows on a node that was restored from a backup.
        turn = max(former["turn"] + 1 if former else 0, now_ms)
        _write(register, LoginValue(turn=turn, expires_ms=expires_ms, record=record))
        return f"{register}/{turn}"
    return ""


def _free_register(username: str) -> str:
    prefix = f"{identity.load().node_id}/"
    used, of_person = set(), []
    for write in LOGINS.current(name__startswith=prefix):
        value = write.value
        if value and (record := _valid_record(value)):
            used.add(write.name)
            if record["username"] == username:
                of_person.append((value["turn"], write.name))
    if len(of_person) >= LOGINS_PER_PERSON_MAX:
        return min(of_person)[1]
    return next(name for number in count() if (name := f"{prefix}{number}") not in used)


def _valid_record(value: LoginValue) -> LoginRecord | None:
    return value["record"] if value["expires_ms"] > clock.now_ms() else None


def read(name: str) -> LoginRecord | None:
    _, value = _find(name)
    if value is None or value["turn"] < _restored_ms() or sources.has_ended([_source_of(name)]):
        return None
    return _valid_record(value)


def _restored_ms() -> float:
    """Return when this node or its region was restored: a backup lacks the later logouts."""
    mark = node_confirmation.unconfirmed_mark()
    return max(cluster.snapshot().removals.restored_ms, 1000 * mark.since if mark else 0)


def update(name: str, record: LoginRecord) -> None:
    register, value = _find(name)
    if value and value["record"]:
        with suppress(WriteRefused):
            _write(register, {**value, "record": record})


def end(name: str) -> None:
    register, value = _find(name)
    if value is not None:
        with suppress(WriteRefused):
            if value["record"]:
                _write(register, {**value, "record": None})
            return
    # This node has not heard of the login, or takes no writes. The other nodes hear of an ended
    # source as soon as this node reaches them.
    sources.end(_source_of(name))


def _find(name: str) -> tuple[str, LoginValue | None]:
    """Return a record's register, and its value unless that is of another login."""
    register, _, turn = name.rpartition("/")
    value = LOGINS.read(register)
    return register, value if value and str(value["turn"]) == turn else None


def _source_of(name: str) -> str:
    return hashlib.sha256(f"login/{name}".encode()).hexdigest()


def _write(register: str, value: LoginValue) -> None:
    # The audit log has the login and the logout themselves.
    with audit_trail.collect_changes():
        event = write_register(LOGINS, register, value)
    transaction.on_commit(partial(write_modes.wait_for_members, event))


def _keeps(current: LoginValue | None, other: LoginValue | None) -> bool:
    """Return whether the stored value of a login's register wins over a concurrent one.

    A logout wins whatever the clocks say, until the next login takes the register.
    """
    if current is None or other is None:
        return False
    return (current["turn"], not current["record"]) > (other["turn"], not other["record"])


LOGINS = registers.Kind("login", LoginValue, keeps=_keeps, forgets_values=True, is_listed=False)
