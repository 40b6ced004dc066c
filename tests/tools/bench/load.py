"""Clients of a real region that cost little: links signed before the clock runs, plain sockets."""

import functools
import http.client
import itertools
import random
import statistics
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

LINK_SECONDS = 3600
THREADS = 4
REQUEST_SECONDS = 60
NOISE_BYTES = 2**20
_local = threading.local()


class Links:
    """Signed links to the objects of a bucket on one node."""

    def __init__(self, cluster, node, bucket):
        self._s3 = cluster.s3(node, signature_version="s3v4")
        self._bucket = bucket

    def of(self, method, keys):
        """Return a link for each key."""
        return [
            self._s3.generate_presigned_url(
                f"{method}_object",
                Params={"Bucket": self._bucket, "Key": key},
                ExpiresIn=LINK_SECONDS,
            )
            for key in keys
        ]


def fetch(method, link, body=None):
    """Send one request over this thread's connection to the node; return the answer's body."""
    parts = urlsplit(link)
    connections = _local.__dict__.setdefault("connections", {})
    kept = connections.pop(parts.netloc, None)
    fresh = http.client.HTTPConnection(parts.netloc, timeout=REQUEST_SECONDS)
    try:
        connection, answer = kept or fresh, _ask(kept or fresh, method, parts, body)
    except OSError, http.client.HTTPException:
        if kept is None:
            raise
        # A server closes what was idle while others had their turn.
        kept.close()
        connection, answer = fresh, _ask(fresh, method, parts, body)
    data = answer.read()
    connections[parts.netloc] = connection
    assert answer.status == 200, f"{method} {parts.path}: {answer.status} {data[:300]!r}"
    return data


def _ask(connection, method, parts, body):
    connection.request(method, f"{parts.path}?{parts.query}", body=body)
    return connection.getresponse()


@functools.cache
def _noise(size_bytes):
    return random.randbytes(size_bytes)


def _body(size_bytes):
    """Return random bytes; of large ones, only the first are new, for making them takes long."""
    if size_bytes < NOISE_BYTES:
        return random.randbytes(size_bytes)
    return random.randbytes(8) + _noise(size_bytes - 8)


def put_all(links, sizes, threads=THREADS):
    """Write random bodies of these sizes to their links; return the seconds that it took."""
    started = time.monotonic()
    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(lambda link, size: fetch("PUT", link, _body(size)), links, sizes))
    return time.monotonic() - started


def copy_all(sources, targets, threads=THREADS):
    """Read each object and write it elsewhere, as a client would; return the seconds.

    The first bytes are changed, so that the bodies are new to who takes them.
    """

    def copy(pair):
        source, target = pair
        data = bytearray(fetch("GET", source))
        data[:8] = random.randbytes(8)
        fetch("PUT", target, data)

    started = time.monotonic()
    with ThreadPoolExecutor(threads) as pool:
        list(pool.map(copy, zip(sources, targets, strict=True)))
    return time.monotonic() - started


class Readers:
    """Clients that read at a steady pace; a context manager.

    Each begins its next request when it is due and not when the last one has ended, so a request
    that waits behind a slow one counts its wait.
    """

    def __init__(self, links, *, per_second, threads=THREADS):
        self._links = random.sample(links, len(links))
        self._interval = threads / per_second
        self._ending = threading.Event()
        self._threads = [threading.Thread(target=self._read, args=(i,)) for i in range(threads)]
        self.waits = []

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self._ending.set()
        for thread in self._threads:
            thread.join()

    def _read(self, number):
        due = time.monotonic() + self._interval * number / len(self._threads)
        for link in itertools.cycle(self._links[number :: len(self._threads)]):
            if self._ending.wait(max(0.0, due - time.monotonic())):
                return
            fetch("GET", link)
            self.waits.append(time.monotonic() - due)
            due += self._interval

    def p99(self):
        """Return what 99 of 100 requests did not exceed, in seconds."""
        return statistics.quantiles(self.waits, n=100)[98]
