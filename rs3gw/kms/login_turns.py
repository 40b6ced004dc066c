"""Lets the processes and nodes of a region log in to Vault in turn, knowing of earlier refusals.

It needs no majority and writes nothing to the database: a node must read its objects while it is
cut off, or its disk is full.
"""

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import TypedDict

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, call_many, json_of
from rs3gw.common import clock, identity, json_codec, private_file, process_state, shared_state
from rs3gw.common.named_locks import NamedLock
from rs3gw.kms.core import login_budget
from rs3gw.kms.core.login_budget import Attempt
from rs3gw.kms.vault_http import VaultAway, VaultDenied, VaultRefused

# It outlasts the process, since a node that cannot log in is likely to be restarted.
FILE_NAME = "vault-logins.json"
LOCK_FILE_NAME = "vault-logins.lock"
ATTEMPTS_KEPT = 16
TURN_SECONDS_MAX = 3.0
POLL_SECONDS = 0.05


class Logins(TypedDict):
    """What a node tells the others. Times count from now, because clocks may differ."""

    is_logging_in: bool
    attempts: list[Attempt]


#: Answers how Vault has judged the node's last logins, and whether it is logging in now.
VAULT_LOGINS = Endpoint(
    "GET", "/_cluster/vault-logins", request=EMPTY, answer=json_of(Logins), timeout_seconds=1.0
)
_unwritten: list[Attempt] = process_state.resettable(shared_state.in_supervisor(__name__, []))


@serve(VAULT_LOGINS)
def handle_logins(_: Caller, __: None) -> Logins:
    with _locked("turn", 0.0) as is_free:
        pass
    return Logins(is_logging_in=not is_free, attempts=_own_attempts())


@contextmanager
def alone_on_this_node() -> Iterator[None]:
    with _locked("node", TURN_SECONDS_MAX) as is_alone:
        if not is_alone:
            raise VaultAway("Vault has not answered this node's login in time.")
        yield


@contextmanager
def counted(role: str, login: str) -> Iterator[None]:
    """Surround a login by AppRole; raises `VaultRefused` instead if it might lock the role."""
    if any(one.at > clock.now() for one in _stored()):
        # The clock was set back, which must not lengthen a wait.
        _store([one._replace(at=min(one.at, clock.now())) for one in _stored()])
    with _turn_in_region() as others:
        by_node = {node: one["attempts"] for node, one in others.items()} | {"": _own_attempts()}
        if reason := login_budget.why_not(role, login, by_node, now=0.0):
            raise VaultRefused(reason)
        try:
            yield
        except VaultDenied as error:
            advice = "Check RS3GW_VAULT_AUTH_MOUNT, and whether sys/locked-users lists the role."
            raise VaultRefused(f"{error.message} {advice}") from None
        except VaultRefused as error:
            # Vault does not count other refusals, such as that of a node's address.
            if "invalid" not in error.message:
                raise
            _store([*_stored(), Attempt(role, login, clock.now(), is_accepted=False)])
            raise VaultRefused(login_budget.ALREADY_REFUSED) from None
        _store([*_stored(), Attempt(role, login, clock.now(), is_accepted=True)])


@contextmanager
def _turn_in_region() -> Iterator[Mapping[str, Logins]]:
    """A node shows its wish before it asks, so of any two, one sees the other. The lower ID wins.

    After `TURN_SECONDS_MAX` it goes ahead: a node whose logins hang must not keep the others out.
    """
    peers = [node for node in cluster.routable() if not node.is_self]
    deadline = clock.monotonic() + TURN_SECONDS_MAX
    while True:
        with _locked("turn", POLL_SECONDS):
            while True:
                others = call_many(peers, VAULT_LOGINS, None).answers
                busy = [node for node, one in others.items() if one["is_logging_in"]]
                if not busy or clock.monotonic() > deadline:
                    yield others
                    return
                if min(busy) < identity.load().node_id:
                    break
                clock.sleep(POLL_SECONDS)
        _wait_for([node for node in peers if node.node_id < identity.load().node_id], deadline)


def _wait_for(nodes: list[NodeInfo], deadline: float) -> None:
    while clock.monotonic() <= deadline:
        clock.sleep(POLL_SECONDS)
        answers = call_many(nodes, VAULT_LOGINS, None).answers
        if not any(one["is_logging_in"] for one in answers.values()):
            return


@contextmanager
def _locked(name: str, timeout_seconds: float) -> Iterator[bool]:
    lock, is_free = NamedLock(LOCK_FILE_NAME, name), True
    with suppress(OSError):
        is_free = lock.acquire(timeout_seconds)
    try:
        yield is_free
    finally:
        lock.release()


def _own_attempts() -> list[Attempt]:
    stored, now = _stored(), clock.now()
    return [one._replace(at=one.at - now) for one in stored if one.at <= now]


def _stored() -> list[Attempt]:
    try:
        return _unwritten.copy() or json_codec.decode(
            list[Attempt], json.loads((settings.RS3GW_DATA_DIR / FILE_NAME).read_bytes())
        )
    except OSError, ValueError:
        return []


def _store(attempts: list[Attempt]) -> None:
    kept = attempts[-ATTEMPTS_KEPT:]
    _unwritten.clear()
    try:
        text = json.dumps(kept)
        private_file.write_durably(settings.RS3GW_DATA_DIR / FILE_NAME, text)
    except OSError:
        _unwritten.extend(kept)
