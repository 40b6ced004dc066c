"""Makes a browser's login valid on all nodes of a region (one cluster), but not in other regions.

A session cookie is valid only together with a *login record* on the server. This module keeps each
record in a *register*: a small named value that is replicated to all nodes of the region.
`rs3gw.people.login_records` calls `create`, `read`, `update` and `end`. A login goes like this:

1. Somebody logs in at the node `n1`. `create` puts the record into that node's first free register,
   say `n1/0`, together with a `turn`, a number that grows with each use of the register. It returns
   the record's name, `n1/0/TURN`, to which the cookie refers.
2. Any node can now `read` the record by that name.
3. At the logout, `end` empties the register. A node that cannot do so adds the login to a list of
   revoked IDs instead, which `read` checks too.
4. A later login reuses `n1/0`, so the number of registers does not grow with time. That login has a
   higher turn, so the old cookie does not match it.

In the code, `register` is a name such as `n1/0`, and `name` is a record's name, with the turn.
`LOGINS`, at the end of this file, declares the registers and reads them.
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
from replication.regions.agreed import region_instance
from rs3gw.common import clock, identity, node_confirmation
from rs3gw.common.logs import audit_trail
from rs3gw.people import sources
from rs3gw.people.login_records import LoginRecord
from rs3gw.storage.clock_shards import CONTROL_SHARD
from rs3gw.storage.rows import lock_shard

# The most logins that one person can have from one node. A further login ends the oldest one.
LOGINS_PER_PERSON_MAX = 100


class LoginValue(TypedDict):
    """The value of a login's register.

    Attributes:
        turn: Identifies one use of the register. It is the time of the login in Unix milliseconds,
            or higher if that is needed to exceed the previous turn.
        expires_ms: When the login expires, in Unix milliseconds.
        record: The login record, or None after a logout.
    """

    turn: int
    expires_ms: int
    record: LoginRecord | None


def can_share() -> bool:
    """Return whether logins can be replicated now: in a cluster, if this node accepts writes."""
    return bool(settings.RS3GW_CLUSTER_ENABLED) and not cluster.write_refusal_reason()


def create(record: LoginRecord) -> str:
    """Store a login record on all nodes that are up, and return the record's name.

    The result is "" if the record cannot be replicated now. The caller then stores it locally.
    """
    if not can_share():
        return ""
    now_ms, expires_ms = clock.now_ms(), clock.now_ms() + 1000 * settings.SESSION_COOKIE_AGE
    with suppress(WriteRefused), transaction.atomic():
        # Keep two concurrent logins from choosing the same register. `CONTROL_SHARD` is the lock
        # for all changes that belong to no bucket, and is held until the transaction ends.
        lock_shard(CONTROL_SHARD)
        register = _free_register(record["username"])
        previous_value = LOGINS.read(register)
        # A node that was restored from a backup may have forgotten its latest turns. Using the time
        # keeps it from repeating one of them.
        turn = max(previous_value["turn"] + 1 if previous_value else 0, now_ms)
        _write(register, LoginValue(turn=turn, expires_ms=expires_ms, record=record))
        return f"{register}/{turn}"
    # The write was refused.
    return ""


def _free_register(username: str) -> str:
    """Return the name of the register for a new login: this node's first unused register.

    If the person has reached `LOGINS_PER_PERSON_MAX`, it is the register of their oldest login.
    """
    prefix = f"{identity.load().node_id}/"
    used_registers = set()
    logins_of_person = []
    # `current` returns the latest write of each register, with the register's name and value.
    for write in LOGINS.current(name__startswith=prefix):
        register, value = write.name, write.value
        record = _valid_record(value) if value else None
        if value and record:
            used_registers.add(register)
            if record["username"] == username:
                logins_of_person.append((value["turn"], register))
    if len(logins_of_person) >= LOGINS_PER_PERSON_MAX:
        _, oldest_register = min(logins_of_person)
        return oldest_register
    all_registers = (f"{prefix}{number}" for number in count())
    return next(register for register in all_registers if register not in used_registers)


def _valid_record(value: LoginValue) -> LoginRecord | None:
    """Return the record in a register, or None if the login has expired or was ended."""
    return value["record"] if value["expires_ms"] > clock.now_ms() else None


def read(name: str) -> LoginRecord | None:
    """Return the login record with this name, or None if it is unknown or no longer valid."""
    _, value = _find(name)
    if value is None:
        return None
    # The turn is also the time of the login, so this refuses a login from before the last restore.
    if value["turn"] < _last_restore_ms():
        return None
    # `sources` keeps the list of revoked IDs.
    is_revoked = sources.has_ended([_revocation_id(name)])
    return None if is_revoked else _valid_record(value)


def _last_restore_ms() -> float:
    """Return when this node or its region was last restored from a backup, in Unix milliseconds.

    Logins from before that time are refused, because the backup lacks the later logouts.
    The result is 0 if no restore is noted.
    """
    # Case 1: This node was restored, and no operator has confirmed the restore yet. Until then the
    # node has a mark, whose `since` is a Unix time in seconds.
    mark = node_confirmation.unconfirmed_mark()
    node_restored_ms = 1000 * mark.since if mark else 0
    # Case 2: A restore was confirmed, which removes the mark. All nodes learn the time of that
    # confirmation as `begun_ms`. No time is recorded if the restored node returns to a
    # region that still runs, because the other nodes then send it the logouts that it lacks.
    confirmed_ms = region_instance.own().begun_ms
    # Case 3: The whole region was restored as a single node. Such a restore removes the other nodes
    # from the cluster, so the time of those removals is the time of the restore.
    region_restored_ms = cluster.snapshot().removals.restored_ms
    return max(node_restored_ms, confirmed_ms, region_restored_ms)


def update(name: str, record: LoginRecord) -> None:
    """Replace the record of a login that has not ended.

    If the login is unknown here or the write is refused, the old record stays, without an error.
    """
    register, value = _find(name)
    if value and value["record"]:
        with suppress(WriteRefused):
            _write(register, {**value, "record": record})


def end(name: str) -> None:
    """Log a browser out on all nodes of the region.

    This deletes the login's replicated record. If that is not possible, the login is added to the
    list of revoked logins instead.
    """
    register, value = _find(name)
    if value is not None:
        with suppress(WriteRefused):
            if value["record"]:
                _write(register, {**value, "record": None})
            # The register is empty, so the logout is done. A refused write skips this `return`.
            return
    # This node has not heard of the login, or the write was refused. So revoke the login's ID. The
    # other nodes hear of that as soon as this node reaches them.
    sources.end(_revocation_id(name))


def _find(name: str) -> tuple[str, LoginValue | None]:
    """Return the register's name for a record's name, and the register's value.

    The value is None if the register is unknown here, or holds another turn than the name says.
    """
    register, _, turn = name.rpartition("/")
    value = LOGINS.read(register)
    if value and str(value["turn"]) == turn:
        return register, value
    return register, None


def _revocation_id(name: str) -> str:
    """Return the ID that stands for a login in the list of revoked IDs."""
    return hashlib.sha256(f"login/{name}".encode()).hexdigest()


def _write(register: str, value: LoginValue) -> None:
    """Write a login's register, and after the commit wait briefly for the other nodes.

    A node that does not confirm in time causes no error, and gets the write later. Until then, that
    node does not know a new login, and still accepts a login that has ended.
    """
    # Keep this write out of the audit log, which already has entries for the login and the logout.
    # `collect_changes` diverts the changes of its block into a collection, which is ignored here.
    with audit_trail.collect_changes():
        event = write_register(LOGINS, register, value)
    transaction.on_commit(partial(write_modes.wait_for_members, event))


def _keeps_current_value(current: LoginValue | None, other: LoginValue | None) -> bool:
    """Return whether a register keeps its `current` value although a later write, `other`, arrives.

    The replication calls this to resolve a conflict, in which the later write would otherwise win.
    The stored value stays if it has the higher turn. Within one turn, a stored logout (a value
    without a record) stays, so that a concurrent `update` cannot bring the login back.
    """
    # Without two values there are no turns to compare, so the later write wins.
    if current is None or other is None:
        return False
    if current["turn"] != other["turn"]:
        return current["turn"] > other["turn"]
    is_current_logout, is_other_logout = not current["record"], not other["record"]
    return is_current_logout and not is_other_logout


# The registers stay within the region, because no `sharing` is given. `forgets_values` keeps former
# values out of their history, and `is_listed=False` keeps them out of the admin's list of settings.
LOGINS = registers.Kind(
    "login", LoginValue, keeps=_keeps_current_value, forgets_values=True, is_listed=False
)
