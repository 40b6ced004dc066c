"""Writes to four slow drives of which two may fail, beside MinIO; and a recovery from them."""

import argparse
import itertools
import os
import subprocess
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from tests.faults.chaos.lab.drive_server import KEY, DriveServer
from tests.helpers.nodes.cluster import MANAGE, wait_until
from tests.helpers.nodes.released_code import code_of
from tests.helpers.programs import program
from tests.tools.bench import load, report, slow_drives

BUCKET, CLIENTS, LARGE_BYTES = "bench", 16, 4 * 2**20
# The size of an object, the clients, and how many objects they write.
ROWS = {
    "PUT 4 KiB, 1 client": (4096, 1, 400),
    f"PUT 4 KiB, {CLIENTS} clients": (4096, CLIENTS, 1500),
    "PUT 100 KiB, 1 client": (102_400, 1, 250),
    f"PUT 100 KiB, {CLIENTS} clients": (102_400, CLIENTS, 600),
}
LASTING = "4 MiB, until all work is done"
SIDES = {"minio": "MinIO", "fast": "index on a fast disk", "slow": "index on one of the drives"}
_numbers = itertools.count()


@contextmanager
def running(side, manage=MANAGE):
    command = [program("minio")] if side == "minio" else [sys.executable, manage]
    with tempfile.TemporaryDirectory() as folder, DriveServer(folder, 8192, command) as server:
        server.env |= {"MINIO_CI_CD": "1", "MINIO_UPDATE": "off", "MINIO_BROWSER": "off"}
        if side == "fast":
            server.env |= {
                "RS3GW_DATA_DIR": f"{folder}/index",
                "RS3GW_BODY_DIRS": ",".join(str(one.mount_point) for one in server.drives),
                "RS3GW_BIND_ADDR": server.address,
                **dict(zip(("RS3GW_INIT_ACCESS_KEY", "RS3GW_INIT_SECRET_KEY"), KEY, strict=True)),
            }
        server.start(*["serve"] * (side == "fast"))
        yield server


def seconds_until_protected(server, side, manage):
    began = time.monotonic()
    if side != "minio":
        words = [sys.executable, manage, "protection", "set", "--disks", "2", "--yes", "--wait"]
        env = {"RS3GW_DATA_DIR": server.pattern} | server.env
        subprocess.run(words, env=env, check=True, capture_output=True)
    return time.monotonic() - began


def put(server, size_bytes, clients, count):
    """Return the seconds that it took."""
    s3, keys = server.s3(signature_version="s3v4"), itertools.islice(_numbers, count)
    named = ({"Bucket": BUCKET, "Key": f"{key % 50}/{key}"} for key in keys)
    links = [s3.generate_presigned_url("put_object", Params=one) for one in named]
    os.sync()
    return load.put_all(links, [size_bytes] * count, clients)


def rates_of(side, manage=MANAGE, large_count=300):
    with slow_drives.control_group() as group, running(side, manage) as server:
        server.s3().create_bucket(Bucket=BUCKET)
        seconds_until_protected(server, side, manage)
        put(server, 102_400, CLIENTS, 2000)
        seconds_until_protected(server, side, manage)
        asking = seconds_until_protected(server, side, manage)
        for drive in server.drives:
            slow_drives.slow_down(group, drive.mount_point)
        rates = {name: row[2] / put(server, *row) for name, row in ROWS.items()}
        seconds_until_protected(server, side, manage)
        seconds = put(server, LARGE_BYTES, CLIENTS, large_count)
        seconds += max(0.0, seconds_until_protected(server, side, manage) - asking)
        return rates | {LASTING: large_count / seconds}


def recovery_seconds(count):
    """Return the time from the death of the index's drive until the newest object is read."""
    with running("slow") as server:
        s3 = server.s3()
        s3.create_bucket(Bucket=BUCKET)
        put(server, 100_000, CLIENTS, count // 10), put(server, 1000, CLIENTS, count - count // 10)
        s3.put_object(Bucket=BUCKET, Key="newest", Body=bytes(LARGE_BYTES))
        began = time.monotonic()
        server.drives[0].cut_power()
        wait_until(lambda: server.log.count("serving on") > 1, 600, "the node serves again")
        assert s3.get_object(Bucket=BUCKET, Key="newest")["Body"].read() == bytes(LARGE_BYTES)
        return time.monotonic() - began


def table_of(rates, titles):
    """The first side is the measure of the others."""
    first, *others = rates
    rows = [
        [
            name,
            f"{report.number(first[name])}/s",
            *(f"{report.number(one[name])}/s ({one[name] / first[name]:.2f})" for one in others),
        ]
        for name in first
    ]
    return report.table(["", *titles], rows)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=report.positive(int), default=100_000, help="to recover")
    report.add_output_options(parser)
    options = parser.parse_args()
    slow_drives.require_groups(parser)
    facts = report.facts()
    if options.before:
        with tempfile.TemporaryDirectory() as folder:
            before = rates_of("fast", code_of(options.before, Path(folder, "code")))
        text = table_of([before, rates_of("fast")], [options.before, "this code"])
    else:
        text = table_of(list(map(rates_of, SIDES)), SIDES.values()) + (
            f"\n\nWith {options.objects:,} objects, the node served again "
            f"{recovery_seconds(options.objects):.0f} s after the drive of its index died."
        )
    report.publish("journal", f"{facts}\n\n{text}", options.write_docs)


if __name__ == "__main__":
    main()
