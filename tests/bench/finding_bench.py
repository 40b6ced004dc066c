"""How long a search and a count take in a large bucket.

    python -m tests.bench.finding_bench EMPTY_DIRECTORY [OBJECTS]

RS3GW_DATABASE_URL may name an empty PostgreSQL database.
"""

import sys
import time
from functools import partial
from pathlib import Path

from tests.bench import report
from tests.bench.overview_bench import multiply, prepare

BUCKET = "/api/buckets/photos"


def fill(count):
    """Insert objects in 100 folders, taking turns between the folders; return an admin's client."""
    from django.contrib.auth import get_user_model
    from django.db import connection
    from django.test import Client

    from replication.log.writes import bucket_writes, object_writes
    from rs3gw.common import identity
    from rs3gw.storage import blobs, clock_shards
    from rs3gw.storage.core.objects import ObjectHeaders

    identity.ensure()
    clock_shards.init_clock()
    bucket, body = bucket_writes.create_bucket(name="photos", owner="root"), blobs.stage([b"x"])
    object_writes.put_object(bucket=bucket, key="z/Größe", body=body, headers=ObjectHeaders())
    multiply(
        "storage_objectversion",
        count - 1,
        key="'camera-' || (n.i % 100) || '/IMG_' || (10000000 + n.i) || '.jpg'",
        seq="1000000 + n.i",
        size_bytes="n.i % 9973",
        listed_sum="NULL",
    )
    if connection.vendor == "postgresql":
        with connection.cursor() as cursor:
            cursor.execute("VACUUM ANALYZE storage_objectversion")
    client = Client()
    client.force_login(get_user_model().objects.create_superuser("olga"))
    return client


def search(client, **query):
    while (page := client.get(f"{BUCKET}/objects/", query).json())["is_truncated"]:
        query["start_after"] = page["next_start_after"]
        yield
    assert page["objects"]


def space(client):
    step = client.get(f"{BUCKET}/space/").json()
    while not step["is_complete"]:
        yield
        step = client.post(f"{BUCKET}/space/next/", {"cursor": step["cursor"]}).json()


def admin_page(client, path):
    assert client.get(f"/admin/buckets/{path}").status_code == 200
    return ()


def seconds_of(steps):
    """Return the time to the first answer and to the last, and the processor time."""
    began, busy = time.perf_counter(), time.process_time()
    times = [*(time.perf_counter() for _ in steps()), time.perf_counter()]
    return times[0] - began, times[-1] - began, time.process_time() - busy


def main():
    prepare(Path(sys.argv[1]))
    client = fill(int(sys.argv[2]) if sys.argv[2:] else 1_000_000)
    admin_page(client, "")
    tasks = {
        "page with 100 matches": partial(admin_page, client, "find/?bucket=photos&contains=img"),
        "page with 100 folders": partial(admin_page, client, "browse/?bucket=photos"),
        "name that only the last key has": partial(search, client, contains="GRÖSSE"),
        "size and date": partial(search, client, size_min=1, size_max=1, modified_after="1 d ago"),
        "what takes the space": partial(space, client),
    }
    rows = [[name, *(f"{s:.2f} s" for s in seconds_of(steps))] for name, steps in tasks.items()]
    columns = ["Task", "first answer", "last answer", "processor time of the node"]
    sys.stdout.write(report.table(columns, rows) + "\n")


if __name__ == "__main__":
    main()
