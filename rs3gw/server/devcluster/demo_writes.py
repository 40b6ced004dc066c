"""A few small writes all the time, so that the demo's charts have something to show."""

import contextlib
import itertools
import json
import random
import threading
from collections.abc import Iterator, Sequence
from typing import Any

from botocore.exceptions import BotoCoreError, ClientError

from rs3gw.common import clock
from rs3gw.server.devcluster.node_requests import s3_client
from rs3gw.server.devcluster.samples import LOG_FOLDERS, LOGS, SENSORS
from rs3gw.server.devcluster.state import State

INTERVAL_SECONDS = 3.0
TIMEOUT_SECONDS = 5.0
# The same keys are overwritten in turn, so the buckets do not grow.
KEYS = 50
RETRY_EVERY_WRITES = 20


@contextlib.contextmanager
def background_writes(state: State) -> Iterator[None]:
    """Write to the sample buckets in the background."""
    stop = threading.Event()
    key = state["sample_key"]
    # A demo of 0.1.0 has only this bucket in its first region.
    for bucket in state.get("written_buckets", [SENSORS]):
        # The standby's nodes come last: they accept the writes after a fail-over.
        clients = [
            s3_client(state, node, key["id"], key["secret"], timeout_seconds=TIMEOUT_SECONDS)
            for node in state["nodes"]
        ]
        threading.Thread(target=_write_until, args=(stop, bucket, clients), daemon=True).start()
    try:
        yield
    finally:
        stop.set()


def _write_until(stop: threading.Event, bucket: str, clients: Sequence[Any]) -> None:
    rng, usable = random.Random(), clients
    for number in itertools.count():
        # Nodes that refused are retried only now and then, because they log each refusal.
        is_retry_due = number % RETRY_EVERY_WRITES == 0 or not usable
        usable = write_one(clients if is_retry_due else usable, bucket, number, rng)
        if stop.wait(INTERVAL_SECONDS * rng.uniform(0.5, 1.5)):
            return


def write_one(
    clients: Sequence[Any], bucket: str, number: int, rng: random.Random
) -> Sequence[Any]:
    """Write an object through the first node that accepts it; return that one and those after."""
    values = [rng.randrange(1000) for _ in range(rng.randrange(20, 200))]
    body = json.dumps({"at": clock.utcnow().isoformat(), "values": values})
    folder = LOG_FOLDERS[number % len(LOG_FOLDERS)] if bucket == LOGS else "latest/"
    key = f"{folder}{number % KEYS:02}.json"
    for index, client in enumerate(clients):
        with contextlib.suppress(BotoCoreError, ClientError):
            client.put_object(Bucket=bucket, Key=key, Body=body, ContentType="application/json")
            return clients[index:]
    return []
