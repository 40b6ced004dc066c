"""Asks the members for promises, and renews them in the background while this node has clients.

A member that does not answer is waited for once. After that only the renewals ask it.
"""

import logging
import threading
from collections.abc import Collection, Sequence

from django.db import connection

from cluster.errors import PeerTimeout
from cluster.rpc import start_calls
from cluster.rpc.calls import PendingCalls
from replication.log.core.promises import RENEW_SECONDS, Promise
from replication.log.member_endpoints import PROMISE
from replication.log.visibility import promise_table
from replication.log.visibility.promise_table import Member, lock
from rs3gw.common import clock
from rs3gw.common.background_tasks import run_records
from rs3gw.common.background_tasks.declarations import background_thread
from rs3gw.common.database import release_connections

logger = logging.getLogger(__name__)
READ_WAIT_SECONDS = 1.5
WRITE_WAIT_SECONDS = 0.5
RENEW_AFTER_CLIENT_SECONDS = 5.0
POLL_SECONDS = 0.05
RENEWALS = background_thread(
    "replication.threads.renew_promises",
    "Ask the other nodes to report their writes, while this node has clients.",
    hangs_after_seconds=60,
)
_asking = threading.Lock()


def wait_for_promises(members: Sequence[Member], began_at: float, wait_seconds: float) -> None:
    """Return when each member has reported what it acknowledged before `began_at`, or is silent."""

    def awaited() -> list[Member]:
        now = clock.monotonic()
        if now - began_at > 2 * wait_seconds:
            return []
        return [m for m in members if m.held.until < began_at and m.is_up(now, wait_seconds)]

    # Requests that come while one is asking share the next answer.
    while awaited():
        if not _asking.acquire(timeout=POLL_SECONDS):
            continue
        try:
            asked_at, asked = clock.monotonic(), awaited()
            pending, ended = _ask(asked), 0
            while ended < len(asked) and awaited():
                replies = pending.wait(seconds_max=POLL_SECONDS)
                ended = len(replies.answers) + len(replies.errors)
                for member in asked:
                    error = replies.errors.get(member.node.node_id)
                    if error is not None and not isinstance(error, PeerTimeout):
                        member.held.record_failure(asked_at)
        finally:
            _asking.release()
    if any(map(_is_silent_but_alive, members)):
        renewer.start()


def ask_again(node_ids: Collection[str]) -> dict[str, Member]:
    """Ask these members for a new promise now; return the members that have answered, by id."""
    asked = [member for member in promise_table.members() if member.node.node_id in node_ids]
    answers = _ask(asked).wait().answers
    return {member.node.node_id: member for member in asked if member.node.node_id in answers}


def _ask(members: Sequence[Member]) -> PendingCalls[Promise]:
    by_id = {member.node.node_id: member for member in members}
    with lock:
        asked_at = clock.monotonic()
        for member in members:
            member.held.record_request(asked_at)

    def on_answer(node_id: str, promise: Promise) -> None:
        by_id[node_id].record_promise(promise, asked_at)

    return start_calls(PROMISE, [(member.client, None) for member in members], on_answer=on_answer)


class Renewal:
    """Renews a member's promise with a request that is about to be sent there anyway."""

    def __init__(self, member: Member | None) -> None:
        self._member, self._asked_at = member, clock.monotonic()
        self.is_due = (
            member is not None
            and self._asked_at - member.held.asked_at >= RENEW_SECONDS / 4
            and renewer.has_clients(self._asked_at)
        )

    def record(self, promise: Promise | None) -> None:
        if promise is not None and self._member is not None:
            self._member.record_extra_promise(promise, self._asked_at)


def _is_silent_but_alive(member: Member) -> bool:
    """Return whether the next client would wait for a member if its silence were forgotten."""
    return member.is_alive and member.held.silent_seconds(clock.monotonic()) > 0


class _Renewer:
    """A thread that runs while there is a member to ask."""

    def __init__(self) -> None:
        self._clients_until = 0.0
        self._running = threading.Lock()
        self._stopping = threading.Event()

    def record_client(self, now: float) -> None:
        self._clients_until = now + RENEW_AFTER_CLIENT_SECONDS
        if not self._running.locked():
            self.start()

    def has_clients(self, now: float) -> bool:
        return now <= self._clients_until

    def start(self) -> None:
        if self._running.acquire(blocking=False):
            self._stopping.clear()
            threading.Thread(target=self._run, name="promises", daemon=True).start()

    def stop(self, wait_seconds: float) -> None:
        """End the thread and wait for it. The next client starts it again."""
        self._clients_until = 0.0
        self._stopping.set()
        if self._running.acquire(timeout=wait_seconds):
            self._running.release()

    def _run(self) -> None:
        pause_seconds: float | None = RENEW_SECONDS
        try:
            while pause_seconds is not None and not self._stopping.wait(pause_seconds):
                pause_seconds = run_records.run(RENEWALS, self._renew)
                release_connections()
        except Exception:
            logger.exception("cannot ask the other nodes to report their writes")
        finally:
            self._running.release()
            connection.close()

    def _renew(self) -> float | None:
        """Ask the members that are due; return the pause until the next, None if there is none."""
        members, now = promise_table.members(), clock.monotonic()
        if not self.has_clients(now):
            members = list(filter(_is_silent_but_alive, members))
        # Another web process may have asked already. One wake-up serves all that are nearly due.
        _ask([member for member in members if now - member.held.asked_at >= 0.8 * RENEW_SECONDS])
        now = clock.monotonic()
        return min((max(0.0, m.held.asked_at + RENEW_SECONDS - now) for m in members), default=None)


renewer = _Renewer()
