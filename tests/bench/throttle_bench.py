"""How exactly bandwidth limits are kept: `make bench-throttle`.

Lanes in processes of their own send over one link, through the code that replication uses, and
share its limit through a private Redis. What arrives at the other end of their connections is
counted; one of them writes objects to an S3 endpoint. Writes the section of benchmarks.md.
"""

import argparse
import contextlib
import os
import socket
import subprocess
import sys
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from tests.bench import report

KIB, MIB = 1024, 1024 * 1024
LIMITS = (64 * KIB, 256 * KIB, MIB, 10 * MIB, 50 * MIB)
LANES = (1, 3)
S3 = "s3"
OBJECT_BYTES = 1024 * MIB
SECONDS = 10.0
SETTLE_SECONDS = 5.0
START_SECONDS = 120.0
REGION = "eu-west-1"
INTRO = """\
`make bench-throttle` lets one lane, and three lanes in processes of their own, send over a link
that is limited, and counts for {seconds:.0f} seconds what arrives. The lane to S3 writes an object
of 1 GiB in one request. The load average of the machine was {load:.1f} on {cores} cores.

| Limit | 1 lane | off by | 3 lanes | off by | least and most of a lane | to S3 | off by |
|---|---:|---:|---:|---:|---:|---:|---:|
"""


class Sink:
    """Takes whatever lanes send, and counts it for each."""

    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.counts = []

    def accept(self):
        """Wait for the next lane and count what it sends from now on."""
        self.listener.settimeout(START_SECONDS)
        connection, _ = self.listener.accept()
        self.counts.append(0)
        threading.Thread(
            target=self._count, args=(connection, len(self.counts) - 1), daemon=True
        ).start()

    def _count(self, connection, number):
        buffer = bytearray(MIB)
        while size := connection.recv_into(buffer):
            self.counts[number] += size


class S3Sink:
    """An S3 endpoint that takes objects, counts their bytes and forgets them."""

    def __init__(self):
        sink = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_PUT(self):
                left = int(self.headers["Content-Length"])
                while left and (data := self.rfile.read1(min(left, MIB))):
                    sink.counts[0] += len(data)
                    left -= len(data)
                self.send_response(200)
                self.send_header("ETag", '"x"')
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        self.counts = [0]
        self._server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.port = self._server.server_port
        threading.Thread(target=self._server.serve_forever, daemon=True).start()

    def accept(self):
        """Wait for the first bytes."""
        ends_at = time.monotonic() + START_SECONDS
        while not self.counts[0]:
            assert time.monotonic() < ends_at, "nothing is sent to the S3 endpoint"
            time.sleep(0.1)


def prepare(directory, redis_socket):
    """Let Django of this process use a node of its own in a directory."""
    os.environ |= {
        "RS3GW_DATA_DIR": str(directory),
        "RS3GW_SECRET_KEY": "bench-" * 8,
        "RS3GW_BROKER_URL": f"redis+socket://{redis_socket}",
        "RS3GW_LOCAL_TARGETS": "loopback",
        "DJANGO_SETTINGS_MODULE": "rs3gw.settings",
    }
    import django

    django.setup()


def send(port, number):
    """Be a lane: send without end what the limit lets through."""
    from replication.log.sending import throttling
    from replication.models import Lane

    lane = Lane.objects.get(destination=REGION, shard=number)
    chunk = bytes(512 * KIB)
    with socket.create_connection(("127.0.0.1", port)) as connection:
        # What waits in the system's buffers has passed the limit, but has not arrived.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 64 * KIB)
        sending = throttling.Flow(lane, None, lambda: False)
        for piece in sending.paced(iter(lambda: chunk, None)):
            connection.sendall(piece)


def send_to_s3(port, number):
    """Be a lane to an S3 endpoint: write objects without end."""
    from replication.log.sending import throttling
    from replication.models import Lane
    from replication.regions.s3_endpoints.endpoint_client import EndpointConfig, open_client
    from replication.regions.s3_endpoints.reader import RangeReader

    keys = {"access_key": "bench", "secret_key": "bench"}
    access = EndpointConfig(
        endpoint=f"http://127.0.0.1:{port}", signing_region=REGION, addressing="path", **keys
    )
    client = open_client(access)
    chunk = bytes(MIB)
    lane = Lane.objects.get(destination=REGION, shard=number)
    with throttling.use_flow(throttling.Flow(lane, None, lambda: False)):
        while True:
            body = RangeReader(lambda _, length: [chunk] * (length // MIB), 0, OBJECT_BYTES)
            client.put_object(Bucket="b", Key="k", Body=body, ContentLength=OBJECT_BYTES)


def limit_to(bytes_per_second):
    """Set the limit of the link as its register would."""
    from replication.regions import applied_registers

    value = {"bytes_per_second": bytes_per_second, "schedule": []}
    applied_registers.apply_limit(f"region/{REGION}", value)


def measure(sink):
    """Return the bytes per second that arrive from each lane."""
    time.sleep(SETTLE_SECONDS)
    before, began = list(sink.counts), time.monotonic()
    time.sleep(SECONDS)
    after, seconds = list(sink.counts), time.monotonic() - began
    return [(late - early) / seconds for early, late in zip(before, after, strict=True)]


def run(directory, redis_socket):
    """Return the rates of each lane, by limit and number of lanes, or S3."""
    from django.core.management import call_command

    from replication.models import Lane
    from rs3gw.common import identity

    call_command("migrate", verbosity=0)
    identity.ensure()
    for number in range(max(LANES)):
        Lane.objects.create(destination_kind="region", destination=REGION, shard=number)
    places = ["--directory", str(directory), "--redis", str(redis_socket)]
    found = {}
    limit_to(LIMITS[0])
    with contextlib.ExitStack() as running:
        sink = Sink()
        for number in range(max(LANES)):
            start_lane(running, number, sink, places)
            if number + 1 in LANES:
                # Up, then down again: what was taken under a high limit is owed under a low one.
                limits = LIMITS if number == 0 else LIMITS[::-1]
                found |= {(limit, number + 1): rates_at(limit, sink) for limit in limits}
    with contextlib.ExitStack() as running:
        sink = S3Sink()
        start_lane(running, 0, sink, [*places, "--to-s3"])
        found |= {(limit, S3): rates_at(limit, sink) for limit in LIMITS}
    return found


def start_lane(running, number, sink, words):
    """Start a process that sends, until `running` is left."""
    command = [sys.executable, "-m", "tests.bench.throttle_bench", *words]
    lane = subprocess.Popen([*command, "--lane", str(number), "--port", str(sink.port)])
    running.callback(lane.wait)
    running.callback(lane.kill)
    sink.accept()


def rates_at(limit, sink):
    """Return the bytes per second of each lane under a limit."""
    limit_to(limit)
    rates = measure(sink)
    sys.stderr.write(f"{type(sink).__name__} {limit} {rates}\n")
    return rates


def summary(found):
    """Return the largest deviation from a limit, as a sentence."""
    worst = max(abs(sum(rates) / limit - 1) for (limit, _), rates in found.items())
    return (
        f"With limits from {_rate(min(LIMITS))} to {_rate(max(LIMITS))}, the rate was off by at "
        f"most {worst * 100:.1f} % (load {os.getloadavg()[0]:.1f} on {os.cpu_count()} cores)."
    )


def table(found):
    """Return all rates as Markdown."""
    lines = []
    for limit in LIMITS:
        cells = [_rate(limit)]
        for lanes in (*LANES, S3):
            rate = sum(found[limit, lanes])
            cells += [_rate(rate), f"{(rate / limit - 1) * 100:+.1f} %"]
        shares = found[limit, max(LANES)]
        cells.insert(-2, f"{_rate(min(shares))}, {_rate(max(shares))}")
        lines.append(f"| {' | '.join(cells)} |")
    intro = INTRO.format(seconds=SECONDS, load=os.getloadavg()[0], cores=os.cpu_count())
    return intro + "\n".join(lines)


def _rate(bytes_per_second):
    if bytes_per_second < MIB:
        return f"{bytes_per_second / KIB:.1f} KiB/s"
    return f"{bytes_per_second / MIB:.2f} MiB/s"


def main():
    """Measure, or be one of the lanes."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--lane", type=int)
    parser.add_argument("--port", type=int)
    parser.add_argument("--to-s3", action="store_true")
    parser.add_argument("--directory", type=Path)
    parser.add_argument("--redis", type=Path)
    options = parser.parse_args()
    if options.lane is not None:
        prepare(options.directory, options.redis)
        (send_to_s3 if options.to_s3 else send)(options.port, options.lane)
        return
    from rs3gw.common.environment.broker_url import redis_program

    with tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as name:
        directory = Path(name)
        redis_socket = directory / "redis.sock"
        command = [redis_program(), "--port", "0", "--unixsocket", str(redis_socket), "--save", ""]
        redis = subprocess.Popen(command, cwd=directory, stdout=subprocess.DEVNULL)
        try:
            prepare(directory, redis_socket)
            found = run(directory, redis_socket)
        finally:
            redis.kill()
            redis.wait()
    report.publish("throttle", summary(found), is_written=True, details=[table(found)])


if __name__ == "__main__":
    main()
