"""How long the overview takes on a large node: `make bench-overview`.

Makes a database with ten thousand buckets, a million objects, a hundred thousand waiting changes
and two hundred links with a month of history, and asks for the page as a browser does. Writes the
section of docs/reference/benchmarks.md when told so.
"""

import argparse
import os
import statistics
import sys
import tempfile
import time
from pathlib import Path

from tests.bench import report

ROUNDS = 15
TARGET_MS = 300
BUCKETS = 10_000
OBJECTS = 1_000_000
WAITING = 100_000
LINKS = 200
PARKED = 2_000
BESIDE = 5_000
INTRO = """\
`make bench-overview` asks a node for its overview, in one process with a SQLite database on disk.
The node has {buckets:,} buckets, {objects:,} objects, and {links} links with a month of history;
{waiting:,} changes wait for them, {beside:,} are sent beside their lanes, {parked:,} are parked.
Median and longest of {rounds} requests. The load average was {load:.1f} on {cores} cores: read the
processor time.

| Request | Median | Longest | Processor time | Queries |
|---|---:|---:|---:|---:|
"""


def prepare(directory):
    """Let Django of this process use a node of its own in a directory."""
    os.environ |= {
        "RS3GW_DATA_DIR": str(directory),
        "RS3GW_SECRET_KEY": "bench-" * 8,
        "RS3GW_ALLOWED_HOSTS": "testserver",
        "DJANGO_SETTINGS_MODULE": "rs3gw.settings",
    }
    import django
    from django.core.management import call_command

    django.setup()
    call_command("migrate", verbosity=0)


def multiply(table, count, *, like="1 = 1 ORDER BY id DESC LIMIT 1", **changes):
    """Add rows like others of a table, by default the last one.

    Args:
        table: Its name.
        count: How many for each of them.
        like: Which ones, as an SQL condition.
        changes: What differs, by column, as SQL in which `n.i` counts from 1.
    """
    from django.db import connection

    with connection.cursor() as cursor:
        names = [
            column.name
            for column in connection.introspection.get_table_description(cursor, table)
            if column.name != "id"
        ]
        values = ", ".join(changes.get(name, f't."{name}"') for name in names)
        columns = ", ".join(f'"{name}"' for name in names)
        cursor.execute(
            f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count}) "
            f"INSERT INTO {table} ({columns}) SELECT {values} "
            f"FROM n, (SELECT * FROM {table} WHERE {like}) t"
        )


def fill():
    """Make the node large."""
    from replication.log.status import link_samples
    from replication.log.writes import bucket_writes, object_writes
    from replication.models import ReplicationEventRecord
    from rs3gw.common import identity
    from rs3gw.storage import blobs, clock_shards
    from rs3gw.storage.core.objects import ObjectHeaders

    identity.ensure()
    clock_shards.init_clock()
    bucket = bucket_writes.create_bucket(name="bucket", owner="root")
    body = blobs.stage([b"hello"])
    object_writes.put_object(bucket=bucket, key="key", body=body, headers=ObjectHeaders())
    uuid = "lower(hex(randomblob(16)))"
    multiply(
        "storage_bucket", BUCKETS - 1, name="'bucket-' || n.i", incarnation=uuid, create_seq="n.i"
    )
    numbered = "1000 + n.i"
    multiply(
        "storage_objectversion",
        OBJECTS - 1,
        key="'photos/' || n.i",
        seq=numbered,
        bucket_id="1 + n.i % 10000",
        # These rows are not what their model's sums say.
        listed_sum="NULL",
    )
    last = ReplicationEventRecord.objects.order_by("-position").first()
    multiply(
        "replication_replicationeventrecord",
        WAITING,
        position=f"{last.position} + n.i",
        seq=f"{last.seq} + n.i",
        event_id="'event-' || n.i",
        key="'photos/' || n.i",
        bucket="'bucket-' || (n.i % 9999 + 1)",
        body_size_bytes="1000000 + n.i",
    )
    _connect(last.position)
    began = time.monotonic()
    link_samples.write_samples()
    sys.stderr.write(f"writing a minute down took {time.monotonic() - began:.2f} s\n")
    _remember()


def _connect(position):
    """Make regions, rules and links; each link is behind in its own way."""
    from replication.models import (
        BucketReplicationConfig,
        Delivery,
        Lane,
        ReplicationEventRecord,
        ReplicationRegion,
    )
    from rs3gw.common import clock

    now = clock.utcnow()
    regions = ReplicationRegion.objects.bulk_create(
        ReplicationRegion(name=f"region-{number:03}", endpoints=["127.0.0.1:9"])
        for number in range(LINKS)
    )
    BucketReplicationConfig.objects.bulk_create(
        BucketReplicationConfig(
            name=f"rule-{number}",
            bucket=f"bucket-{number + 1}",
            region=region,
            rpo_seconds=60 if number % 4 == 0 else 0,
        )
        for number, region in enumerate(regions)
    )
    lanes = Lane.objects.bulk_create(
        Lane(
            destination_kind="region",
            destination=region.name,
            cursor=position + number * WAITING // LINKS,
            last_success_at=now,
            rate_bytes_per_second=1e6,
        )
        for number, region in enumerate(regions)
    )
    events = list(ReplicationEventRecord.objects.order_by("pk").values_list("pk", flat=True))
    Delivery.objects.bulk_create(
        Delivery(
            lane=lanes[-1 - number % 50],
            event_id=events[number],
            state="parked" if number < PARKED else "retry",
            stream="" if number < PARKED else "large",
            reason=f"AccessDenied: the region refused our key ({number % 7})",
            created_at=now,
        )
        for number in range(PARKED + BESIDE)
    )


def _remember():
    """Give the node a past: a day of minutes and a month of quarter hours."""
    for table in ("replication_linksample", "replication_nodesample"):
        minutes, quarters = (
            f"datetime(t.at, '-' || ({step} * n.i) || ' minutes')" for step in (1, 15)
        )
        multiply(table, 2879, like="span = 'minute'", span="'quarter'", at=quarters)
        multiply(table, 1439, like="span = 'minute'", at=minutes)


def measure():
    """Return the times in milliseconds and the number of queries of each request."""
    from django.contrib.auth import get_user_model
    from django.db import connection
    from django.test import Client
    from django.test.utils import CaptureQueriesContext

    client = Client()
    client.force_login(get_user_model().objects.create_superuser("olga"))
    requests = {
        "the page": "/admin/",
        "its live parts": "/admin/?live",
        "the chart of an hour": "/api/cluster/history/",
        "the chart of a day": "/api/cluster/history/?seconds=86400",
    }
    found = {}
    for name, path in requests.items():
        assert client.get(path).status_code == 200
        with CaptureQueriesContext(connection) as captured:
            client.get(path)
            queries = len(captured)
        times, busy = [], []
        for _ in range(ROUNDS):
            began, worked = time.monotonic(), time.process_time()
            client.get(path)
            times.append((time.monotonic() - began) * 1000)
            busy.append((time.process_time() - worked) * 1000)
        found[name] = times, busy, queries
    return found


def table(found):
    """Return the section as Markdown."""
    intro = INTRO.format(
        buckets=BUCKETS,
        objects=OBJECTS,
        links=LINKS,
        waiting=WAITING,
        beside=BESIDE,
        parked=PARKED,
        rounds=ROUNDS,
        load=os.getloadavg()[0],
        cores=os.cpu_count(),
    )
    return intro + "\n".join(
        f"| {name} | {statistics.median(times):.0f} ms | {max(times):.0f} ms "
        f"| {statistics.median(busy):.0f} ms | {queries} |"
        for name, (times, busy, queries) in found.items()
    )


def main():
    """Make the database, measure, and say whether the overview is fast enough."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--write-docs", action="store_true")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="rs3gw-bench-") as name:
        prepare(Path(name))
        fill()
        found = measure()
    text = table(found)
    report.publish("overview", text, options.write_docs)
    _, busy, _ = found["its live parts"]
    median_ms = statistics.median(busy)
    sys.exit(f"The overview worked for {median_ms:.0f} ms." if median_ms > TARGET_MS else 0)


if __name__ == "__main__":
    main()
