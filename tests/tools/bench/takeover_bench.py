"""A real MinIO fills four drives and stops; rs3gw starts on them, serves, and copies."""

import argparse
import os
import sys
import tempfile
import time
from pathlib import Path

import requests

from tests.faults.chaos.lab.drive_server import DriveServer
from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.programs import program
from tests.tools.bench import report
from tests.tools.bench.journal_bench import BUCKET, CLIENTS, put
from tests.tools.bench.processes import taken_mib

LOGIN = {"username": "admin", "password": "only-for-this-benchmark"}
COPY_SECONDS_MAX = 7200


def start_cold(server):
    """Return the seconds until it is ready, with nothing in the kernel's caches."""
    os.sync(), Path("/proc/sys/vm/drop_caches").write_text("3")
    began = time.monotonic()
    server.start(seconds=600)
    return time.monotonic() - began


def listing_seconds(server, count):
    began, pages = time.monotonic(), server.s3().get_paginator("list_objects_v2")
    assert sum(page["KeyCount"] for page in pages.paginate(Bucket=BUCKET)) == count
    return time.monotonic() - began


def wait_for_copy(server):
    url = f"http://{server.address}/api"
    token = requests.post(f"{url}/token/", LOGIN, timeout=60).json()["token"]

    def is_done():
        time.sleep(2)
        headers = {"Authorization": f"Token {token}"}
        job = requests.get(f"{url}/imports/{BUCKET}/", headers=headers, timeout=60).json()
        return job["percent"] == 100

    wait_until(is_done, COPY_SECONDS_MAX, "all objects are copied")


def measure(count):
    with tempfile.TemporaryDirectory() as folder, DriveServer(folder, 8192) as server:
        server.env |= {"MINIO_CI_CD": "1", "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        server.env |= {"RS3GW_INIT_ADMIN_USER": "admin"}
        server.env |= {"RS3GW_INIT_ADMIN_PASSWORD": LOGIN["password"]}
        server.program = [program("minio")]
        server.start()
        server.s3().create_bucket(Bucket=BUCKET)
        put(server, 2**20, CLIENTS, count // 100), put(server, 1000, CLIENTS, count - count // 100)
        yield "MinIO lists all keys", f"{listing_seconds(server, count):.0f} s"
        yield "MinIO's memory then", f"{taken_mib([server.pid]):.0f} MiB"
        server.kill()
        server.program = [sys.executable, MANAGE]
        yield "rs3gw is ready, from empty caches", f"{start_cold(server):.0f} s"
        began = time.monotonic()
        yield "it lists all keys during the copy", f"{listing_seconds(server, count):.0f} s"
        wait_for_copy(server)
        yield "all is copied and protected", f"{time.monotonic() - began:.0f} s"
        yield "it lists all keys afterwards", f"{listing_seconds(server, count):.0f} s"
        yield "its memory then", f"{taken_mib([server.pid]):.0f} MiB"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=report.positive(int), default=100_000)
    parser.add_argument("--write-docs", action="store_true")
    options, facts, rows = parser.parse_args(), report.facts(), []
    for row in measure(options.objects):
        sys.stderr.write(": ".join(row) + "\n")
        rows.append(row)
    text = report.table([f"{options.objects:,} objects on four drives", ""], rows)
    report.publish("takeover", f"{facts}\n\n{text}", options.write_docs)


if __name__ == "__main__":
    main()
