"""Stores a body at its keepers before any row refers to it, so that a refusal leaves no trace."""

import logging
import queue
from contextlib import suppress
from functools import partial

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.config import ReplicationMode
from cluster.rpc import call, peer_threads
from replication.bodies import write_room
from replication.bodies.body_endpoints import STORE_BODY
from replication.bodies.transfers import body_offers
from replication.bodies.transfers.body_offers import RENEW_SECONDS
from replication.log.core.body_copies import choose_keepers, missing_copies
from replication.log.core.durability import copy_rule
from replication.log.errors import WriteRefused
from replication.log.receiving.wanted_bodies import lasting_copies
from replication.log.writes import quorum_writes, write_modes
from replication.log.writes.body_spool import SpooledBody
from rs3gw.common import clock, database, identity, process_state
from rs3gw.storage.errors import BodyMissing, BodyStoreDown, RegionFull, StorageFull

logger = logging.getLogger(__name__)
# For so long, writes that have enough copies do not wait for a member that was overdue.
SLOW_SECONDS = 10.0
_slow_until: dict[str, float] = process_state.resettable({})


class Handover:
    """The copies of one body. The next member with room stands in for a holder that has none."""

    def __init__(self, body: SpooledBody, mode: ReplicationMode) -> None:
        layout = write_modes.current_layout()
        self._body, self._size_bytes = body, body.spool.size_bytes
        self._own = identity.load().node_id
        self._copies, self._rule = layout.copies, copy_rule(mode, layout)
        self._order = layout.plan.holders(body.sha256_hex, 0)
        self._zones = {member.node_id: member.failure_domain for member in layout.plan.members}
        others = set(self._order) - body.keepers - {self._own}
        self._full = write_room.without_room(others, self._size_bytes)
        self._failed = others - write_modes.reachable_member_ids()
        self._overdue = {one for one in others if _slow_until.get(one, 0) > clock.monotonic()}
        self._renewed_at = clock.monotonic()
        self._waiting: set[str] = set()
        self._results: queue.SimpleQueue[tuple[str, set[str]]] = queue.SimpleQueue()

    def run(self) -> None:
        """Return when the write mode has its copies, and the region has room for the others.

        Raises:
            RegionFull: Too few members have room.
            WriteRefused: Too few of those that have room can be reached.
        """
        patience_seconds = quorum_writes.overdue_seconds(self._size_bytes)
        deadline = clock.monotonic() + settings.RS3GW_WRITE_TIMEOUT_SECONDS
        deadline += self._size_bytes / write_modes.BODY_BYTES_PER_SECOND_MIN
        while (left_seconds := deadline - clock.monotonic()) > 0:
            self._ask()
            if not self._waiting or (self._is_safe() and self._waiting <= self._overdue):
                break
            self._wait(min(patience_seconds, left_seconds))
        if not self._is_safe():
            raise self._refusal()
        self._body.is_placed = True

    def _is_safe(self) -> bool:
        return not missing_copies(self._rule, self._zones, self._body.keepers)

    def _ask(self) -> None:
        while True:
            write_room.require_enough(self._order, self._full)
            chosen = self._next_members()
            if not chosen:
                return
            self._start(chosen)

    def _next_members(self) -> list[str]:
        asked = self._body.keepers | self._waiting
        with_room = [one for one in self._order if one not in self._full]
        wanted = choose_keepers(with_room, self._zones, self._copies)
        if chosen := list(set(wanted) - asked - self._failed - self._overdue):
            return chosen
        # For one that does not answer, a substitute is needed only as far as the mode asks.
        missing = partial(missing_copies, self._rule, self._zones)
        expected = self._body.keepers | (self._waiting - self._overdue)
        if not missing(expected):
            return []
        unusable = asked | self._failed | self._full
        for one in sorted([self._own, *with_room], key=self._overdue.__contains__):
            if one not in unusable and missing(expected | {one}) < missing(expected):
                return [one]
        return []

    def _start(self, node_ids: list[str]) -> None:
        # Bytes in memory are on their way while this node syncs; a file is renamed first.
        own_is_last = self._body.spool.data is not None
        for node_id in sorted(node_ids, key=lambda one: (one == self._own) == own_is_last):
            key = node_id, "PUT", STORE_BODY.path if own_is_last else "new body"
            if node_id == self._own:
                self._keep_here()
                write_room.require_enough(self._order, self._full)
            elif peer_threads.threads.submit(key, partial(self._send, node_id)):
                self._waiting.add(node_id)
            else:
                self._failed.add(node_id)

    def _keep_here(self) -> None:
        try:
            self._body.keep_here()
        except StorageFull as error:
            (self._full if error.lacks_room else self._failed).add(self._own)
        except BodyStoreDown:
            self._failed.add(self._own)

    def _wait(self, seconds: float) -> None:
        ends_at = clock.monotonic() + seconds
        while seconds > 0:
            database.release_connections()
            with suppress(queue.Empty):
                node_id, group = self._results.get(timeout=min(seconds, RENEW_SECONDS))
                self._waiting.remove(node_id)
                group.add(node_id)
                return
            self._renew_copies()
            seconds = min(seconds - RENEW_SECONDS, ends_at - clock.monotonic())
        self._overdue |= self._waiting
        _slow_until.update(dict.fromkeys(self._waiting, clock.monotonic() + SLOW_SECONDS))

    def _renew_copies(self) -> None:
        """No row refers to the copies yet, so a nearly full keeper would soon delete its own."""
        if clock.monotonic() - self._renewed_at >= RENEW_SECONDS:
            gone = {one for one in self._body.keepers if not self._renew_at(one)}
            self._body.keepers -= gone
            self._failed |= gone
            self._renewed_at = clock.monotonic()

    def _renew_at(self, node_id: str) -> bool:
        sha256, node = self._body.sha256_hex, cluster_selectors.member(node_id)
        if node_id == self._own:
            return bool(lasting_copies([sha256]))
        with suppress(transport.PeerError):
            if node is not None:
                return not body_offers.lacks_body(transport.client(node), sha256, 0)
        return False

    def _send(self, node_id: str) -> None:
        """Runs in a thread of that member, and reports the group to which it belongs now."""
        group = self._failed
        try:
            with suppress(transport.PeerError, BodyMissing):
                group = self._body.keepers if _store_at(node_id, self._body) else self._full
        except Exception:
            logger.exception("a body was not sent to %s", node_id)
        self._results.put((node_id, group))

    def _refusal(self) -> Exception:
        if missing_copies(self._rule, self._zones, set(self._order) - self._full):
            return RegionFull()
        return WriteRefused(
            f"This write needs {self._rule.copies} nodes with room for its body, but only "
            f"{len(self._body.keepers)} have taken it.",
            "Retry when the others are back.",
        )


def _store_at(node_id: str, body: SpooledBody) -> bool:
    """Return False if the member has no room; raises `PeerError`."""
    node, data, sha256 = cluster_selectors.member(node_id), body.spool.data, body.sha256_hex
    if node is None:
        raise transport.PeerUnreachable(f"{node_id} is no longer a member.")
    client = transport.PeerClient(
        node.address, node_id=node_id, level=node.level, waits_for_sync=False
    )
    database.release_connections()
    if data is None:
        offered = [(sha256, body.spool.size_bytes)]
        return not body_offers.send_for_write(client, offered, [sha256], read=body.read)
    stored = call(client, STORE_BODY, data)
    if not stored:
        write_room.record_refusal(node_id, len(data))
    elif stored != sha256:
        raise transport.PeerUnreachable(f"{node_id} has received other bytes than were sent.")
    return bool(stored)
