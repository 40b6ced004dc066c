"""The writer's side: gives promises, and tells their holders of a change before its client.

A note has only numbers, and its receiver keeps them in memory. Members without clients hold no
promise and get no notes.
"""

import secrets
import threading
from collections import defaultdict
from collections.abc import Callable, Collection, Mapping
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from functools import partial
from typing import ParamSpec, TypeVar

from django.db import transaction

from cluster.errors import PeerTimeout
from cluster.rpc import start_calls
from replication.core.events import ReplicationEvent
from replication.log.core.promises import (
    PROMISE_SECONDS,
    SETTINGS_SLOT,
    SHARDS_MAX,
    Note,
    Promise,
    newest_notes,
    slot_of,
)
from replication.log.entry_conversion import KEY_KINDS
from replication.log.member_endpoints import NOTE_CHANGES, ChangeNotes
from replication.log.visibility import promise_table
from replication.log.visibility.promise_requests import Renewal
from replication.log.visibility.promise_table import Member, lock, table
from rs3gw.common import clock, database, identity
from rs3gw.storage.models import ClockShard

P = ParamSpec("P")
T = TypeVar("T")
# A note, and the members that need none because they have confirmed the change itself.
_Unsent = tuple[Note, Collection[str]]
# None outside of a client's request: nobody is told when a background job has changed something.
_unsent: ContextVar[list[_Unsent] | None] = ContextVar("unsent_notes", default=None)


def for_clients(handle: Callable[P, T]) -> Callable[P, T]:
    """Wrap a handler of requests, so that the notes of its changes are sent before its response."""

    def handle_and_announce(*args: P.args, **kwargs: P.kwargs) -> T:
        unsent: list[_Unsent] = []
        token = _unsent.set(unsent)
        try:
            return handle(*args, **kwargs)
        finally:
            _unsent.reset(token)
            if unsent:
                _announce(unsent)

    return handle_and_announce


def is_client_request() -> bool:
    return _unsent.get() is not None


def add(event: ReplicationEvent, confirmed_by: Collection[str] = ()) -> None:
    """Remember a stored change of the current request."""
    unsent = _unsent.get()
    if unsent is None:
        return
    slots = [SETTINGS_SLOT]
    if event.kind in KEY_KINDS:
        slots = [slot_of(event.bucket), slot_of(event.bucket, event.key)]
    notes = [((event.actor, slot, event.seq), confirmed_by) for slot in slots]
    if database.thread_connection().in_atomic_block:
        transaction.on_commit(partial(unsent.extend, notes))
    else:
        unsent += notes


def send_now() -> None:
    """Send the notes of the current request before it ends."""
    if unsent := _unsent.get():
        _announce(unsent)
        unsent.clear()


def _announce(unsent: Collection[_Unsent]) -> None:
    members = promise_table.members()
    # A promise is given under this lock too: it either has these numbers, or is seen here.
    with lock:
        for note, _ in unsent:
            table.own[note[0] % SHARDS_MAX].record(note)
        now = clock.monotonic()
        holders = [member.node.node_id for member in members if member.given.until > now]
    notes = [(name, note) for name in holders for note, others in unsent if name not in others]
    if notes:
        _rounds.send(notes)


@dataclass(slots=True)
class _Round:
    notes: dict[str, list[Note]] = field(default_factory=lambda: defaultdict(list))
    is_done: threading.Event = field(default_factory=threading.Event)


class _Rounds:
    """Writers that come during a round of notes share the next; the first of them sends it."""

    def __init__(self) -> None:
        self._next = _Round()
        self._adding = threading.Lock()
        self._sending = threading.Lock()

    def send(self, notes: Collection[tuple[str, Note]]) -> None:
        with self._adding:
            own, is_first = self._next, not self._next.notes
            for node_id, note in notes:
                own.notes[node_id].append(note)
        if not is_first:
            own.is_done.wait()
            return
        with self._sending:
            with self._adding:
                self._next = _Round()
            try:
                _deliver(own.notes)
            finally:
                own.is_done.set()


_rounds = _Rounds()


def _deliver(notes: Mapping[str, list[Note]]) -> None:
    """Return when each member has its notes or no longer has a promise."""
    holders = [member for member in promise_table.members() if member.node.node_id in notes]
    # The round before this one may have waited for the end of a promise.
    holders = [m for m in holders if m.given.term or m.given.until > clock.monotonic()]
    renewals = {member.node.node_id: Renewal(member) for member in holders}
    requests = [
        (member.client, ChangeNotes(notes=newest_notes(notes[name]), renew=renewal.is_due))
        for member, (name, renewal) in zip(holders, renewals.items(), strict=True)
    ]
    pending = start_calls(
        NOTE_CHANGES,
        requests,
        timeout_seconds=PROMISE_SECONDS,
        on_answer=lambda name, promise: renewals[name].record(promise),
    )
    errors = pending.wait().errors
    ends_at = 0.0
    for member in holders:
        if error := errors.get(member.node.node_id):
            with lock:
                member.given.record_missed_note()
                # A slow member may still rely on its promise. One that refuses is down or cut off.
                if isinstance(error, PeerTimeout):
                    ends_at = max(ends_at, member.given.until)
    if (left_seconds := ends_at - clock.monotonic()) > 0:
        clock.sleep(left_seconds)


def give_promise(node_id: str) -> Promise:
    """Answer a member with this node's newest numbers, and with a promise if notes reach it."""
    _load_own_numbers()
    member, term = promise_table.find_member(node_id), 0
    with lock:
        if member is not None:
            now = clock.monotonic()
            member.held.record_request_from_member(now)
            term = member.given.renew(now, secrets.randbits(62) + 1)
        writers = [(own.actor, own.newest, own.settings) for own in table.own if own.actor]
    if member is not None and not term:
        _send_test_note(member)
    return {"term": term, "writers": writers}


def _send_test_note(member: Member) -> None:
    """Let a member have promises again if it confirms a note well within the time of one."""
    deadline = clock.monotonic() + PROMISE_SECONDS / 2

    def on_answer(*_: object) -> None:
        if clock.monotonic() < deadline:
            member.given.has_missed_note = False

    # Not as a frame, for whose answer the member's own request would wait.
    endpoint = replace(NOTE_CHANGES, is_frequent=False)
    start_calls(endpoint, [(member.client, ChangeNotes(notes=[]))], on_answer=on_answer)


def _load_own_numbers() -> None:
    """Count all that this node wrote before its start as acknowledged, settings among it."""
    actor = identity.load().actor
    if table.loaded_actor == actor:
        return
    numbers = list(ClockShard.objects.values_list("actor", "seq"))
    database.wait_for_sync()
    with lock:
        for writer, seq in numbers:
            table.own[writer % SHARDS_MAX].record((writer, SETTINGS_SLOT, seq))
        table.loaded_actor = actor
