"""Stores bodies out of the region's backups, several at a time: a provider may be far away."""

import threading
from collections import deque
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress

from django.db import connections

from rs3gw.bodies import backup_bodies
from rs3gw.bodies.core.body_spans import Span
from rs3gw.bodies.errors import TransferInterrupted
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.bodies.steps.batch_pacing import Batch
from rs3gw.storage.disks.body_locations import Body
from rs3gw.storage.errors import BodyMismatch, StorageError

READERS = 4
POLL_SECONDS = 0.5


def fetch(batch: Batch, wanted: Sequence[Body]) -> dict[str, str]:
    """Return the error of each body that was tried, by its hash; "" if it is stored."""
    found = backup_bodies.find([name for name, _ in wanted])
    waiting = deque(body for body in wanted if body[0] in found)
    pace, is_halted = batch.pace, threading.Event()
    errors: dict[str, str] = {}

    def store(name: str, size_bytes: int) -> None:
        chunks = backup_bodies.read(Span(name, size_bytes, 0, size_bytes))
        try:
            paced = pace.paced(chunks, is_halted.is_set)
            arriving_bodies.restore((name, size_bytes), paced)
            errors[name] = ""
        except BodyMismatch:
            errors[name] = "its backup cannot be read"
        except StorageError as error:
            errors[name] = error.message

    def work() -> None:
        try:
            with suppress(IndexError, TransferInterrupted):
                while not is_halted.is_set():
                    store(*waiting.popleft())
        finally:
            connections.close_all()

    with ThreadPoolExecutor(READERS, "backup-fetch") as readers:
        running = [readers.submit(work) for _ in range(min(READERS, len(waiting)))]
        try:
            while wait(running, POLL_SECONDS).not_done and not batch.is_halted():
                pass
        finally:
            is_halted.set()
    for one in running:
        one.result()
    return errors
