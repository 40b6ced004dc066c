"""Clients that keep writing while a test disturbs the nodes."""

import random
import threading
import time

from botocore.exceptions import BotoCoreError, ClientError

from tests.helpers.nodes.cluster import wait_until
from tests.helpers.nodes.objects import body_of

OBJECT_BYTES = 4 * 1024
PAUSE_SECONDS = 0.1


class Writers:
    """Clients that keep writing, and remember what was acknowledged and what failed."""

    def __init__(self, clients, bucket, size_bytes=OBJECT_BYTES):
        self._size_bytes = size_bytes
        self.acknowledged = {}
        self.failures = []
        self._stopping = threading.Event()
        self._bucket, self._wanted = bucket, 0
        self._threads = [
            threading.Thread(target=self._write, args=(number, client), daemon=True)
            for number, client in enumerate(clients)
        ]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._stopping.set()
        for thread in self._threads:
            thread.join(timeout=60)

    def _write(self, number, client):
        count = 0
        while not self._stopping.wait(self._pause_seconds()):
            key, body = (
                f"{number}/{count:05}",
                body_of(f"{self._bucket} {number} {count}", self._size_bytes),
            )
            try:
                client.put_object(Bucket=self._bucket, Key=key, Body=body)
            except (ClientError, BotoCoreError) as error:
                self.failures.append((time.monotonic(), key, str(error)))
            else:
                self.acknowledged[key] = body
            count += 1

    def _pause_seconds(self):
        """Write five objects a second unless a test waits: a starting node needs the processor."""
        is_awaited = len(self.acknowledged) < self._wanted
        return (
            PAUSE_SECONDS
            if is_awaited
            else random.uniform(1, 3) * PAUSE_SECONDS * len(self._threads)
        )

    def failures_after(self, moment):
        """Return what failed after a moment of the monotonic clock."""
        return [failure for failure in self.failures if failure[0] > moment]

    def write_more(self, count):
        """Wait until so many more writes were acknowledged."""
        wanted = self._wanted = len(self.acknowledged) + count
        wait_until(lambda: len(self.acknowledged) >= wanted, 60, f"{count} more writes")
