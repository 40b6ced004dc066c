"""Stores the bodies that arrive within another region's batch of events."""

from collections.abc import Callable, Mapping
from concurrent.futures import wait
from functools import partial
from typing import Self

from cluster.rpc import peer_threads
from replication.log.member_endpoints import EVENTS
from rs3gw.bodies import write_room
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.bodies.transfers import span_streams
from rs3gw.common import database
from rs3gw.storage import rows
from rs3gw.storage.disks import blobs

_THREADS = ("own", "STORE", "attached bodies")


class Arrivals:
    """The files of one batch. They are recorded in its transaction, which saves a commit each."""

    def __init__(self) -> None:
        self._installed: list[blobs.StagedBody] = []
        self._has_ended = False

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._has_ended = True
        for body in self._installed:
            body.ensure_recorded()

    def record(self) -> None:
        for body in sorted(self._installed, key=lambda one: one.sha256_hex):
            body.record_disk()

    def store_from_region(self, bodies: Mapping[str, bytes]) -> set[str]:
        """Store the bodies of another region; return those that have their hash and are stored.

        Raises:
            StorageError: The region is full, or its disks fail.
        """
        return _store_at_once(bodies, self._store_final_form)

    def _store_final_form(self, sha256: str, data: bytes) -> bool:
        blobs.reset_age(sha256)
        if blobs.is_on_disk(sha256):
            return rows.matches_hash(sha256, data)
        write_room.require_room(len(data))
        body = sha256, len(data)
        return self._install(sha256, arriving_bodies.PUSHED_BY_REGION.stage(body, [data]))

    def _install(self, sha256: str, body: blobs.StagedBody) -> bool:
        if body.sha256_hex != sha256:
            body.discard()
            return False
        if body.inline is not None:
            span_streams.install(body)
        body.install(records_later=True)
        self._installed.append(body)
        if self._has_ended:
            body.ensure_recorded()
        return True


def _store_at_once(bodies: Mapping[str, bytes], store: Callable[[str, bytes], bool]) -> set[str]:
    """The bodies share their syncs, and wait for their holders together."""
    if len(bodies) <= 1:
        return {sha256 for sha256, data in bodies.items() if store(sha256, data)}
    started = {peer_threads.start(_THREADS, partial(store, *one)): one[0] for one in bodies.items()}
    database.release_connections()
    done = wait(started, EVENTS.timeout_seconds).done
    return {started[one] for one in done if one.result()}
