"""What lifecycle rules cost on a lone node: a pass, a run without work, and deletes.

python -m tests.tools.bench.lifecycle_bench [--objects N] [--due N] [--versioned]
"""

import argparse
import json
import sys
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

from tests.tools.bench.in_process_node import multiply, prepare
from tests.tools.bench.scale_index import SCATTERED, TABLE

YEAR_MS = 365 * 86_400_000


@contextmanager
def measured(name, count):
    busy, began = time.process_time(), time.monotonic()
    yield
    busy, seconds = time.process_time() - busy, time.monotonic() - began
    rates = f"; {count / seconds:,.0f} a second, {1e6 * busy / count:.0f} µs each" if count else ""
    sys.stdout.write(f"{name}: {seconds:.3f} s, processor {busy:.3f} s{rates}\n")


def fill(options):
    """Make a bucket whose objects expire after 30 days, with the old ones spread among the rest."""
    from replication.log.writes import bucket_writes, object_writes
    from rs3gw.common import hlc
    from rs3gw.s3.lifecycle.core.expiry_decisions import Expiration, LifecycleRule
    from rs3gw.s3.lifecycle.core.lifecycle_xml import to_json
    from rs3gw.storage import clock_shards
    from rs3gw.storage.core.objects import ObjectHeaders
    from rs3gw.storage.disks import blobs

    clock_shards.init_clock()
    bucket = bucket_writes.create_bucket(name="photos")
    if options.versioned:
        bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    rules = to_json([LifecycleRule(rule_id="old", prefix="", expiration=Expiration(days=30))])
    text = json.dumps({"rules": rules, "minimum": ""})
    bucket_writes.put_bucket_setting(bucket=bucket, name="lifecycle", value=text)
    body = blobs.stage([b"data"])
    object_writes.put_object(bucket=bucket, key="first", body=body, headers=ObjectHeaders())
    multiply(
        TABLE,
        options.objects - 1,
        key=f"'photos/' || {SCATTERED}",
        actor="1",
        seq="n.i",
        hlc=f"t.hlc - CASE WHEN n.i <= {options.due} THEN {hlc.pack(YEAR_MS)} ELSE 0 END",
        listed_sum="NULL",
    )


def used_bytes():
    from rs3gw.common import database

    names = ("page_count", "freelist_count", "page_size")
    pages, free, size_bytes = (database.fetch_one(f"PRAGMA {name}", ())[0] for name in names)
    return (pages - free) * size_bytes


def measure(options):
    from rs3gw.s3.lifecycle import expiry_run, schedule_updates
    from rs3gw.storage.models import ObjectVersion

    before_bytes = used_bytes()
    with measured("pass for new rules", options.objects):
        assert schedule_updates.update(86_400, 3600)
    sys.stdout.write(f"bytes for each key: {(used_bytes() - before_bytes) / options.objects:.0f}\n")
    with measured("deletes", options.due):
        assert expiry_run.run()
    with measured("scheduling the changed keys", options.due):
        assert schedule_updates.update(86_400, 3600)
    with measured("run without work", 0):
        assert expiry_run.run()
    left = ObjectVersion.objects.filter(is_latest=True, state="live").count()
    assert left == options.objects - options.due


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--objects", type=int, default=100_000)
    parser.add_argument("--due", type=int, default=10_000)
    parser.add_argument("--versioned", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as directory:
        prepare(Path(directory))
        fill(options)
        measure(options)


if __name__ == "__main__":
    main()
