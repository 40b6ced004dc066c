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

from django.db import transaction

from cluster import round_trips
from cluster.errors import PeerError, PeerTimeout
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
from rs3gw.common import clock, database, identity, process_state
from rs3gw.common.returning_writers import ReturningWriters
from rs3gw.storage import commit
from rs3gw.storage.models import ClockShard

# A client needs so many times as long for its next write as the members need for its notes.
WAIT_PER_ROUND = 8


@dataclass(slots=True, eq=False)
class _Unsent:
    """The notes of a change. Members that have confirmed the change, or the notes, need none."""

    notes: list[Note]
    confirmed_by: Collection[str]
    noted_by: set[str] = field(default_factory=set)

    def is_needed_by(self, node_id: str) -> bool:
        return node_id not in self.confirmed_by and node_id not in self.noted_by


# Those of all requests. A member that gets any gets them all, so that the others need no round.
_under_way: set[_Unsent] = process_state.resettable(set())
# None outside of a client's request: nobody is told when a background job has changed something.
_unsent: ContextVar[list[_Unsent] | None] = ContextVar("unsent_notes", default=None)


def for_clients[**P, T](handle: Callable[P, T]) -> Callable[P, T]:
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
    change = _Unsent([(event.actor, slot, event.seq) for slot in slots], confirmed_by)
    if database.thread_connection().in_atomic_block:
        transaction.on_commit(partial(unsent.append, change))
    else:
        unsent.append(change)
        _under_way.add(change)


def send_now() -> None:
    """Send the notes of the current request before it ends."""
    if unsent := _unsent.get():
        _announce(unsent)
        unsent.clear()


def _announce(unsent: Collection[_Unsent]) -> None:
    try:
        members = promise_table.members()
        # A promise is given under this lock too: it either has these numbers, or is seen here.
        with lock:
            _record_numbers(unsent)
            now = clock.monotonic()
            holders = [member.node.node_id for member in members if member.given.until > now]
        if notes := [(name, one) for name in holders for one in unsent if one.is_needed_by(name)]:
            _rounds.send(notes)
    finally:
        _under_way.difference_update(unsent)


def _record_numbers(changes: Collection[_Unsent]) -> None:
    for change in changes:
        note = change.notes[0]
        table.own[note[0] % SHARDS_MAX].record(note)


@dataclass(slots=True)
class _Round:
    """`async_writers` counts those that have waited for no member before."""

    notes: dict[str, list[_Unsent]] = field(default_factory=lambda: defaultdict(list))
    async_writers: int = 0
    is_done: threading.Event = field(default_factory=threading.Event)


class _Rounds:
    """Writers that come during a round of notes share the next; the first of them sends it."""

    def __init__(self) -> None:
        self._next = _Round()
        self._returning = ReturningWriters()
        self._adding = threading.Lock()
        self._sending = threading.Lock()

    def send(self, notes: Collection[tuple[str, _Unsent]]) -> None:
        is_async = not any(change.confirmed_by for _, change in notes)
        with self._adding:
            own, is_first = self._next, not self._next.notes
            own.async_writers += is_async
            for node_id, note in notes:
                own.notes[node_id].append(note)
        self._returning.count_arrival()
        if not is_first:
            own.is_done.wait()
            return
        with self._sending:
            self._returning.wait()
            with self._adding:
                self._next = _Round()
            try:
                started_at = clock.monotonic()
                _deliver(own.notes)
                self._expect_back(own.async_writers, clock.monotonic() - started_at)
            finally:
                own.is_done.set()

    def _expect_back(self, count: int, round_seconds: float) -> None:
        if count:
            line_seconds = (round_trips.seconds_to(m.node.address) for m in promise_table.members())
            seconds = WAIT_PER_ROUND * (round_seconds - max(line_seconds, default=0.0))
            for writers in (commit.returning_writers, self._returning):
                writers.expect(count, others=self._next.async_writers, busy_seconds=seconds)


_rounds = _Rounds()


def _deliver(wanted: Mapping[str, list[_Unsent]]) -> None:
    """Return when each member has its notes or no longer has a promise."""
    names = {name for name in wanted if any(one.is_needed_by(name) for one in wanted[name])}
    holders = [member for member in promise_table.members() if member.node.node_id in names]
    # The round before this one may have waited for the end of a promise.
    holders = [m for m in holders if m.given.term or m.given.until > clock.monotonic()]
    errors = _send_notes(holders, _under_way.union(*wanted.values())) if holders else {}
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


def _send_notes(members: list[Member], changes: set[_Unsent]) -> dict[str, PeerError]:
    # A member that restarts after its note must find the number in its next promise.
    with lock:
        _record_numbers(changes)
    renewals, requests = {}, []
    for member in members:
        name = member.node.node_id
        renewals[name] = Renewal(member)
        notes = newest_notes(
            note for one in changes if one.is_needed_by(name) for note in one.notes
        )
        requests.append((member.client, ChangeNotes(notes=notes, renew=renewals[name].is_due)))

    def on_answer(name: str, promise: Promise | None) -> None:
        for change in changes:
            change.noted_by.add(name)
        renewals[name].record(promise)

    calls = start_calls(
        NOTE_CHANGES, requests, timeout_seconds=PROMISE_SECONDS, on_answer=on_answer
    )
    return calls.wait().errors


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
