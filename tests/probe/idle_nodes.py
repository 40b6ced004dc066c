"""Gives nodes one of everything that works in the background, and measures them from outside."""

import time
from contextlib import nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path

import psutil
import requests

from tests.probe.cluster import wait_until
from tests.webhooks import rule, subscribe

BUCKET = "photos"
METRICS_TOKEN = "idle-metrics-token"
SCRAPE_SECONDS = 15.0
WAIT_SECONDS = 120


@dataclass(frozen=True)
class Usage:
    """What the processes of a node have used.

    Attributes:
        changed_files: Files and folders in its data directory with a new time or size.
    """

    read_bytes: int
    written_bytes: int
    core_share: float
    memory_mib: float
    changed_files: list[str]

    @property
    def is_silent(self):
        return not (self.read_bytes or self.written_bytes or self.changed_files)


def furnish(cluster, hook_url):
    """Add objects, a lifecycle rule, alerts, notifications and, with a second region, a mirror."""
    first, last = cluster.nodes[0], cluster.nodes[-1]
    s3 = cluster.s3(first)
    s3.create_bucket(Bucket=BUCKET)
    expiry = {"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 30}}
    s3.put_bucket_lifecycle_configuration(Bucket=BUCKET, LifecycleConfiguration={"Rules": [expiry]})
    cluster.api(first, "PUT", "/api/alert-channels/ops/", {"kind": "webhook", "url": hook_url})
    cluster.api(first, "PUT", "/api/notification-targets/hook/", {"endpoint": hook_url})
    subscribe(s3, rule(), bucket=BUCKET)
    if first["region"] != last["region"]:
        cluster.api(first, "POST", "/api/mirrors/", {"region": last["region"]})
        cluster.api(last, "POST", f"/api/mirrors/{first['region']}/accept")
    for key, size_bytes in (("small", 100), ("large", 100_000), ("deleted", 100)):
        s3.put_object(Bucket=BUCKET, Key=key, Body=bytes(size_bytes))
    s3.delete_object(Bucket=BUCKET, Key="deleted")


def wait_until_silent(cluster, seconds):
    """Wait until no node has changed a file for some seconds; return how long they went on."""
    started, last = time.monotonic(), {"files": None, "at": 0.0}

    def is_silent():
        files = [_files(node) for node in cluster.nodes]
        if files != last["files"]:
            last.update(files=files, at=time.monotonic())
        return time.monotonic() - last["at"] >= seconds

    wait_until(is_silent, WAIT_SECONDS + 3 * seconds, "the nodes stop writing")
    return last["at"] - started


def measure(cluster, seconds, *, is_scraped=False, watcher=None):
    """Return the `Usage` of each node; `is_scraped` adds health checks and Prometheus.

    `watcher` is a context manager around the idle time alone, in which this reads no node's files.
    """
    nodes = cluster.status()["nodes"]
    before, started = [(_counters(node), _files(node)) for node in nodes], time.monotonic()
    with watcher or nullcontext():
        while (left := started + seconds - time.monotonic()) > 0:
            for node in nodes if is_scraped else ():
                _scrape(node)
            time.sleep(min(left, SCRAPE_SECONDS))
    usage = {}
    for node, (counters, files) in zip(nodes, before, strict=True):
        read, written, busy = (b - a for a, b in zip(counters, _counters(node), strict=True))
        usage[node["node_id"]] = Usage(
            read_bytes=read,
            written_bytes=written,
            core_share=busy / (time.monotonic() - started),
            memory_mib=_memory_mib(node),
            changed_files=sorted({name for name, _ in _files(node).items() ^ files.items()}),
        )
    return usage


def _scrape(node):
    headers = {"Authorization": f"Bearer {METRICS_TOKEN}"}
    for path in ("/healthz/live", "/healthz/ready", "/healthz/region", "/metrics"):
        requests.get(node["s3_url"] + path, headers=headers, timeout=30).raise_for_status()


def _processes(node):
    found = [psutil.Process(pid) for pid in node["pids"].values()]
    return {*found, *(child for process in found for child in process.children(recursive=True))}


def _counters(node):
    """Return bytes read, bytes written and processor time, also of children that have ended."""
    read, written, busy = 0, 0, 0.0
    for process in _processes(node):
        with suppress(psutil.NoSuchProcess):
            io, times = process.io_counters(), process.cpu_times()
            read, written, busy = (
                read + io.read_bytes,
                written + io.write_bytes,
                busy + sum(times[:4]),
            )
    return read, written, busy


def _memory_mib(node):
    total = 0
    for process in _processes(node):
        with suppress(psutil.NoSuchProcess):
            total += process.memory_full_info().pss
    return total / 2**20


def _files(node):
    directory, found = Path(node["data_dir"]), {}
    for path in (directory, *directory.rglob("*")):
        try:
            status = path.stat()
        except FileNotFoundError:
            continue
        found[str(path.relative_to(directory))] = status.st_ctime_ns, status.st_size
    return found
