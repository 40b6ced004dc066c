"""Gives nodes one of everything that works in the background, and measures them from outside."""

import time
from contextlib import suppress
from pathlib import Path

import psutil
import requests

from tests.helpers.webhooks import rule, subscribe

BUCKET = "photos"
METRICS_TOKEN = "idle-metrics-token"
SCRAPE_SECONDS = 15.0
WAIT_SECONDS = 120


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


def writes_anything(cluster, seconds):
    """Return whether a node writes or changes a file while only its monitoring asks it."""
    nodes = cluster.status()["nodes"]

    def traces():
        return [(_written_bytes(node), _files(node)) for node in nodes]

    before, started = traces(), time.monotonic()
    while (left := started + seconds - time.monotonic()) > 0:
        for node in nodes:
            _scrape(node)
        time.sleep(min(left, SCRAPE_SECONDS))
    return traces() != before


def _scrape(node):
    headers = {"Authorization": f"Bearer {METRICS_TOKEN}"}
    for path in ("/healthz/live", "/healthz/ready", "/healthz/region", "/metrics"):
        requests.get(node["s3_url"] + path, headers=headers, timeout=30).raise_for_status()


def _processes(node):
    found = [psutil.Process(pid) for pid in node["pids"].values()]
    return {*found, *(child for process in found for child in process.children(recursive=True))}


def _written_bytes(node):
    total = 0
    for process in _processes(node):
        with suppress(psutil.NoSuchProcess):
            total += process.io_counters().write_bytes
    return total


def _files(node):
    directory, found = Path(node["data_dir"]), {}
    for path in (directory, *directory.rglob("*")):
        try:
            status = path.stat()
        except FileNotFoundError:
            continue
        found[str(path.relative_to(directory))] = status.st_ctime_ns, status.st_size
    return found
