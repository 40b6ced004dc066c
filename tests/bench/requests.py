"""Signed S3 requests, made before the clock runs, and what a server does with them.

One round writes objects, reads them, deletes them, and ends with large ones.
"""

import hashlib
import random
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from tests.bench import generator
from tests.bench.processes import processor_seconds
from tests.crash.client import ACCESS_KEY, SECRET_KEY, Client, signed_headers, target_of

CONNECTIONS = 16
LARGE_CONNECTIONS = 2
SMALL_BYTES, LARGE_BYTES, PART_BYTES = 4096, 64 * 2**20, 16 * 2**20
PARTS = 3
UPLOADS_A_CONNECTION = 2
BUCKET, LIST_BUCKET = "bench", "listed"
LISTED_KEYS, PAGE_KEYS = 1000, 100
# Release 0.1.0 starts its extra processes when it has been busy for so long.
WARM_SECONDS = 6.0
# More than any server answers in a round: each body is new.
PUTS_A_SECOND_MAX = 600


@dataclass(frozen=True, slots=True)
class Figure:
    """What one kind of request came to.

    Attributes:
        rate: Requests a second, or MB/s when the objects are large.
        busy_ms: Processor time that the server spent on a request.
        client_share: How much of one core the clients took.
    """

    rate: float
    busy_ms: float
    client_share: float


def request(
    port,
    method,
    bucket,
    key="",
    *,
    query=(),
    body=b"",
    keys=(ACCESS_KEY, SECRET_KEY),
    length=None,
    signs_payload=False,
):
    """Return a signed request, or its beginning if `length` is more than that of the body."""
    path, text = target_of(bucket, key, query)
    payload = {"x-amz-content-sha256": hashlib.sha256(body).hexdigest()} if signs_payload else {}
    headers = signed_headers(method, f"127.0.0.1:{port}", path, text, payload, keys=keys)
    lines = [f"{method} {path}{'?' if text else ''}{text} HTTP/1.1"]
    lines += [f"{name}: {value}" for name, value in headers.items()]
    if method in ("PUT", "POST"):
        lines.append(f"Content-Length: {length or len(body)}")
    return "\r\n".join([*lines, "", ""]).encode() + body


def prepare(port):
    """Make the buckets, and the objects that are listed.

    Raises:
        LoadError: The server did not take them all.
    """
    buckets = [request(port, "PUT", bucket) for bucket in (BUCKET, LIST_BUCKET)]
    keys = [f"photos/{number:06d}.jpg" for number in range(LISTED_KEYS)]
    puts = [request(port, "PUT", LIST_BUCKET, key, body=b"x") for key in keys]
    _must(port, [[*buckets, puts[0]]])
    _must(port, [puts[first::CONNECTIONS] for first in range(CONNECTIONS)])


def _must(port, requests):
    result = generator.run(port, generator.Load(requests))
    if result.failures:
        raise generator.LoadError(f"{result.failures} of {sum(result.answers)} PUTs failed")


class Round:
    """One round of requests to one server.

    Args:
        server: Has a `port`, and a `pid` whose processor time counts.
        seconds: How long small requests of one kind go on.
        number: Of the round: each writes keys of its own.
        connections: How many clients there are.
    """

    def __init__(self, server, seconds, number, connections=CONNECTIONS):
        self._server, self._port = server, server.port
        self._seconds = seconds
        self._random = random.Random(number)
        self._prefix = f"r{number}"
        self._connections = connections
        self.figures = {}

    def run(self):
        """Send everything; return the figures by name, without those of which requests failed."""
        page = [self._page()]
        generator.run(self._port, generator.Load([page] * self._connections, WARM_SECONDS))
        self._small()
        self._send(f"LIST {PAGE_KEYS} of {LISTED_KEYS}", [page] * self._connections, self._seconds)
        large = [*self._large(), *self._uploads()]
        # Rounds must not fill the disk.
        deletes = [request(self._port, "DELETE", BUCKET, key) for key in large]
        generator.run(self._port, generator.Load([deletes]))
        return self.figures

    def _page(self):
        query = [("list-type", "2"), ("max-keys", str(PAGE_KEYS))]
        return request(self._port, "GET", LIST_BUCKET, query=query)

    def _send(self, name, requests, seconds=None, size_bytes=None):
        busy = processor_seconds([self._server.pid])
        load = generator.Load(requests, seconds)
        result = generator.run(self._port, load)
        busy = processor_seconds([self._server.pid]) - busy
        count = sum(result.answers)
        rate = result.per_second * (size_bytes / 1e6 if size_bytes else 1)
        share = result.client_seconds / result.seconds
        if not result.failures:
            self.figures[name] = Figure(rate, busy * 1000 / count, share)
        return result

    def _small(self):
        count = int(PUTS_A_SECOND_MAX * self._seconds)
        names = [
            [f"{self._prefix}/c{connection:02d}/{number:05d}" for number in range(count)]
            for connection in range(self._connections)
        ]

        # To some servers folders are real: they fail when many requests make or remove one at once.
        folders = [f"{own[0]}-stays" for own in names]
        _must(self._port, [[request(self._port, "PUT", BUCKET, key, body=b"x") for key in folders]])

        def each(method, keys):
            return [[request(self._port, method, BUCKET, key) for key in own] for own in keys]

        bodies = [
            [
                request(self._port, "PUT", BUCKET, key, body=self._random.randbytes(SMALL_BYTES))
                for key in own
            ]
            for own in names
        ]
        answers = self._send("PUT 4 KiB", bodies, self._seconds).answers
        written = [own[:count] for own, count in zip(names, answers, strict=True)]
        self._send("GET 4 KiB", each("GET", written), self._seconds)
        self._send("HEAD", each("HEAD", written), self._seconds)
        self._send("DELETE", each("DELETE", written))

    def _large(self):
        body = self._random.randbytes(LARGE_BYTES)
        keys = [f"{self._prefix}/large{number}" for number in range(LARGE_CONNECTIONS)]
        puts = [[request(self._port, "PUT", BUCKET, key, body=body)] * 2 for key in keys]
        self._send("PUT 64 MiB", puts, size_bytes=LARGE_BYTES)
        gets = [[request(self._port, "GET", BUCKET, key)] * 4 for key in keys]
        self._send("GET 64 MiB", gets, size_bytes=LARGE_BYTES)
        return keys

    def _uploads(self):
        parts = [self._random.randbytes(PART_BYTES) for _ in range(PARTS)]
        count = LARGE_CONNECTIONS * UPLOADS_A_CONNECTION
        keys = [f"{self._prefix}/parts{number}" for number in range(count)]
        busy, began = processor_seconds([self._server.pid]), time.monotonic()
        spent = time.process_time()
        with ThreadPoolExecutor(LARGE_CONNECTIONS) as pool:
            list(pool.map(lambda key: upload(self._port, key, parts), keys))
        seconds = time.monotonic() - began
        busy = processor_seconds([self._server.pid]) - busy
        rate = count * PARTS * PART_BYTES / 1e6 / seconds
        share = (time.process_time() - spent) / seconds
        name = f"PUT {PARTS} parts of 16 MiB"
        self.figures[name] = Figure(rate, busy * 1000 / count, share)
        return keys


def upload(port, key, parts, keys=(ACCESS_KEY, SECRET_KEY)):
    """Write one object in parts, one after the other."""
    client = Client(port, keys=keys)
    begun = client.ask("POST", BUCKET, key, query=[("uploads", "")]).body.decode()
    upload_id = begun.partition("<UploadId>")[2].partition("</UploadId>")[0]
    listed = ""
    for number, part in enumerate(parts, 1):
        query = [("partNumber", str(number)), ("uploadId", upload_id)]
        etag = client.ask("PUT", BUCKET, key, query=query, body=part).etag
        listed += f'<Part><PartNumber>{number}</PartNumber><ETag>"{etag}"</ETag></Part>'
    whole = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
    done = client.ask("POST", BUCKET, key, query=[("uploadId", upload_id)], body=whole)
    client.close()
    if b"ETag" not in done.body:
        raise generator.LoadError(f"an upload in parts failed: {done.body[:200]!r}")
