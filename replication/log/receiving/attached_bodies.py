"""Stores the bodies that another region sends inside a batch of events.

A body is the bytes of an object, named by its SHA-256. A sender attaches bodies of medium size to
the batch, which saves separate requests. Their files are written before the batch's transaction.
The database must also record which disk has each file, and that is done inside the batch's
transaction, which saves one commit for each body.
"""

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

# The key of the pool of background threads that store bodies.
_THREADS = ("own", "STORE", "attached bodies")


class Arrivals:
    """The files that were written for one batch; use it as a context manager around the batch.

    At the end of the block, any file that no transaction has recorded is recorded by itself.
    """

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
        """Record the disk of each new file. Call this inside the batch's transaction."""
        for body in sorted(self._installed, key=lambda one: one.sha256_hex):
            body.record_disk()

    def store_from_region(self, bodies: Mapping[str, bytes]) -> set[str]:
        """Store bodies, given by hash, and return the hashes of those that are intact and stored.

        Raises:
            StorageError: The region is full, or its disks fail.
        """
        return _store_at_once(bodies, self._store_final_form)

    def _store_final_form(self, sha256: str, data: bytes) -> bool:
        """Store a body with the region's full redundancy; return whether it matches its hash."""
        blobs.reset_age(sha256)
        if blobs.is_on_disk(sha256):
            return rows.matches_hash(sha256, data)
        write_room.require_room(len(data))
        body = sha256, len(data)
        return self._install(sha256, arriving_bodies.PUSHED_BY_REGION.stage(body, [data]))

    def _install(self, sha256: str, body: blobs.StagedBody) -> bool:
        """Move a staged body into place, or discard it and return False if its hash is wrong."""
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
    """Call `store` for all bodies concurrently, and return the hashes for which it succeeded.

    The bodies then share their disk syncs, and wait for other nodes together. A body that is not
    done within the timeout of a batch is left out of the result.
    """
    if len(bodies) <= 1:
        return {sha256 for sha256, data in bodies.items() if store(sha256, data)}
    started = {peer_threads.start(_THREADS, partial(store, *one)): one[0] for one in bodies.items()}
    database.release_connections()
    done = wait(started, EVENTS.timeout_seconds).done
    return {started[one] for one in done if one.result()}
