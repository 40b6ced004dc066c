"""Measure a small read and the memory of a node that serves thousands of slow clients."""

import argparse
import base64
import contextlib
import hashlib
import http.client
import os
import resource
import ssl
import statistics
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from rs3gw.server.devcluster import dev_authority
from tests.bench import clusters, report, slow_clients
from tests.bench.processes import taken_mib
from tests.bench.requests import BUCKET
from tests.crash.client import REGION, NotSentError

ROWS = [
    "get",
    "put",
    "get+tls+encrypted",
    "put+tls+encrypted+chunked",
    "get+disks",
    "put+disks",
    "get+remote",
]
SETTLE_SECONDS = 3.0
VIDEO_BYTES = 32 * 2**20
INTRO = """In `make bench-crowd`, {clients:,} clients move {rate:,} bytes a second each, while
another reads a small object over new connections. Clients and servers share the cores. `chunked` is
aws-chunked, `disks` has four folders, and with `remote` the body is on a second node. Memory is
that of the clients' node, without the kernel's. A second figure is MinIO's. {facts}

"""


def request_head(port, method, key, headers=None):
    url = f"http://127.0.0.1:{port}/{BUCKET}/{key}".rstrip("/")
    usual = {"Host": f"127.0.0.1:{port}", "X-Amz-Content-SHA256": "UNSIGNED-PAYLOAD"}
    request = AWSRequest(method, url, headers=usual | (headers or {}))
    SigV4Auth(Credentials(*clusters.KEYS), "s3", REGION).add_auth(request)
    lines = [f"{method} /{url.split('/', 3)[3]} HTTP/1.1", *map(": ".join, request.headers.items())]
    return "\r\n".join([*lines, "", ""]).encode()


def ask(port, trust, message):
    """Send a request over a new connection, and return its response."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    if trust:
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=30, context=trust)
    with contextlib.closing(connection):
        connection.send(message)
        with http.client.HTTPResponse(connection.sock) as response:
            response.begin()
            response.read()
            return response


class Server(clusters.Cluster):
    """A cluster that may speak TLS, with the files of `certificate`."""

    certificate = None

    def put(self, key, body=b"", headers=None, node=0):
        port, length = self.ports[node], {"Content-Length": str(len(body))}
        head = request_head(port, "PUT", key, length | (headers or {}))
        return ask(port, trust_in(self.certificate), head + body)

    def _request(self, node, method, key=""):
        try:
            return self.put(key, node=node)
        except OSError as error:
            raise NotSentError from error

    def first_node_has(self, body):
        return any(self._directory.glob(f"node-0/blobs/*/{hashlib.sha256(body).hexdigest()}"))


class Ours(Server, clusters.Rs3gw):
    def __init__(self, words, folder, certificate):
        self.certificate, settings = certificate, {}
        if certificate:
            settings |= {"TLS_CERT": certificate.cert, "TLS_KEY": certificate.key}
        if "disks" in words:
            settings["BODY_DIRS"] = ",".join(tempfile.mkdtemp(dir=folder) for _ in range(4))
        if "remote" in words:
            settings |= {"REPLICATION_FACTOR": 1, "REPLICATION_MODE": "async", "DRAIN_SECONDS": 0}
        named = {f"RS3GW_{name}": str(value) for name, value in settings.items()}
        super().__init__(2 if "remote" in words else 1, settings=named)


class Minio(Server):
    def __init__(self, _, folder, certificate):
        super().__init__(1)
        self.certificate, self._folder = certificate, folder
        if certificate:
            (folder / "public.crt").write_bytes(certificate.cert.read_bytes())
            (folder / "private.key").write_bytes(certificate.key.read_bytes())

    def _start(self):
        env = {
            "MINIO_ROOT_USER": clusters.KEYS[0],
            "MINIO_ROOT_PASSWORD": clusters.KEYS[1],
            "MINIO_KMS_SECRET_KEY": f"bench:{base64.b64encode(os.urandom(32)).decode()}",
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
        }
        options = ["--address", f"127.0.0.1:{self.ports[0]}", "--certs-dir", self._folder]
        self._launch([clusters.PROGRAMS / "bin/minio", "server", *options, "data"], env)


def trust_in(certificate):
    return certificate and ssl.create_default_context(cafile=certificate.ca)


def small_reads(port, certificate, seconds):
    """Return the seconds of each read; infinity for one that failed."""
    trust, head, found = trust_in(certificate), request_head(port, "GET", "small"), []
    end = time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        found.append(float("inf"))
        with contextlib.suppress(OSError):
            if ask(port, trust, head).status == 200:
                found[-1] = time.monotonic() - began
        time.sleep(0.05)
    return sorted(found)


def prepare(server, words, count):
    """Store the objects to read, and return the request of each slow client."""
    port = server.ports[0]
    headers = {"x-amz-server-side-encryption": "AES256"} if "encrypted" in words else {}
    assert server.put("small", b"x").status == 200
    if "get" in words:
        while True:
            video = os.urandom(VIDEO_BYTES)
            assert server.put("video", video, headers, node=-1).status == 200
            server.wait_until_quiet()
            if "remote" not in words or not server.first_node_has(video):
                return [request_head(port, "GET", "video")] * count
    headers["Content-Length"] = str(slow_clients.UPLOAD_BYTES)
    if "chunked" in words:
        headers |= {
            "Content-Encoding": "aws-chunked",
            "Content-Length": str(slow_clients.CHUNKED_UPLOAD_BYTES),
            "X-Amz-Content-SHA256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
            "x-amz-decoded-content-length": str(slow_clients.UPLOAD_BYTES),
        }
    server.wait_until_quiet()
    return [request_head(port, "PUT", f"up-{number}", headers) for number in range(count)]


def measure(kind, words, options):
    """Return the cells of one server in one row."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        certificate = dev_authority.make(folder / "tls") if "tls" in words else None
        server = stack.enter_context(kind(words, folder, certificate))
        port, trust = server.ports[0], trust_in(certificate)
        heads = prepare(server, words, options.clients)
        before_mib = taken_mib(server.pids[:1])
        reader = stack.enter_context(ProcessPoolExecutor(1))
        # Start its process now, so that it inherits no sockets.
        reader.submit(int).result()
        crowd = [slow_clients.SlowClient(port, head, trust) for head in heads]
        for client in crowd:
            stack.callback(client.close)
        slow_clients.arrive(crowd, options.rate)
        slow_clients.run(crowd, options.rate, SETTLE_SECONDS)
        reads = reader.submit(small_reads, port, certificate, options.seconds)
        bytes_per_second = slow_clients.run(crowd, options.rate, options.seconds)
        grown_mib, times = taken_mib(server.pids[:1]) - before_mib, reads.result()
    return [
        sum(client.has_failed or not client.moved_bytes for client in crowd),
        1000 * statistics.median(times),
        1000 * times[len(times) * 9 // 10],
        1024 * grown_mib / len(crowd),
        bytes_per_second / 1e6,
    ]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clients", type=report.positive(int), default=2000)
    parser.add_argument("--rate", type=report.positive(int), default=50_000, help="bytes a second")
    parser.add_argument("--seconds", type=report.positive(float), default=3.0)
    parser.add_argument("--rows", **report.some_of(ROWS))
    parser.add_argument("--without-minio", action="store_true")
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    facts = report.facts(MinIO=clusters.installed_version("minio-server"))
    rows = []
    for name in options.rows:
        words = set(name.split("+"))
        kinds = [Ours] if options.without_minio or words & {"disks", "remote"} else [Ours, Minio]
        columns = zip(*(measure(kind, words, options) for kind in kinds), strict=True)
        rows.append([name, *(" / ".join(f"{one:,.0f}" for one in cell) for cell in columns)])
        sys.stderr.write(f"{rows[-1]}\n")
    titles = ["Crowd", "not served", "median read, ms", "90th percentile", "KiB each", "MB/s"]
    text = INTRO.format(facts=facts, **vars(options)) + report.table(titles, rows)
    is_whole = options.rows == ROWS and not options.without_minio
    report.publish("crowd", text, options.write_docs and is_whole)


if __name__ == "__main__":
    main()
