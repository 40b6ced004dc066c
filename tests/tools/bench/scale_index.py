"""What one process spends on an index of a given size, and how many bytes an entry takes there.

    python -m tests.tools.bench.scale_index DIRECTORY OBJECTS [OBJECTS ...]

A process of its own, because Django has one database for each: RS3GW_DATABASE_URL names it. Rows
are made in the database, with keys in random order, as they come in life. Prints JSON.
"""

import contextlib
import io
import json
import statistics
import sys
import time
from pathlib import Path

from tests.faults.crash.client import ACCESS_KEY, SECRET_KEY, signed_headers, target_of
from tests.tools.bench.in_process_node import multiply, prepare

BUCKET = "bucket"
TABLE = "storage_objectversion"
BODY = b"x" * 4096
PAGE_KEYS = 1000
REPEATS = 15
FILL_CACHE_KIB = 4 * 2**20
# More rows come into a table without indexes, which are then built at once: that takes half the
# time, but also packs them tighter than those that grew.
GROWN_OBJECTS_MAX = 1_000_000
# What walks the whole index is done once where it takes long.
REPEAT_SECONDS_MAX = 3.0
SCATTERED = "(CAST(n.i AS bigint) * 2654435761 % 4294967296)"
HASH = {
    "sqlite": "lower(hex(randomblob({bytes})))",
    "postgresql": "substr(md5(n.i::text) || md5((-n.i)::text), 1, {bytes} * 2)",
}


def _requests(method, key="", *, query=(), body=b"", count=REPEATS):
    from django.test import RequestFactory

    for number in range(count):
        path, text = target_of(BUCKET, key and f"{key}{number}", query)
        target = f"{path}?{text}" if text else path
        headers = signed_headers(method, "testserver", path, text, {})
        extra = {"RAW_URI": target, "wsgi.input": io.BytesIO(body)}
        yield RequestFactory().generic(method, target, data=body, headers=headers, **extra)


def _busy_ms(work, arguments):
    """Return the median processor time of some work."""
    spent = []
    for argument in arguments:
        began = time.process_time()
        work(argument)
        spent.append((time.process_time() - began) * 1000)
        if sum(spent) > REPEAT_SECONDS_MAX * 1000:
            break
    return statistics.median(spent)


def _ask(request):
    from rs3gw.s3.views import endpoint

    response = endpoint(request)
    body = b"".join(response.streaming_content) if response.streaming else response.content
    assert response.status_code == 200, body
    return body


def measure(count):
    """Return the processor time in milliseconds of each kind of work."""
    from django.test import Client

    from replication.models import IndexChange, IndexSum, IndexSumState
    from replication.repair.anti_entropy import index_queries, index_sums
    from rs3gw.common import clock, hlc

    client = Client()
    client.force_login(_admin())
    through = hlc.pack(clock.now_ms())
    some = [("list-type", "2"), ("max-keys", str(PAGE_KEYS)), ("start-after", "photos/2")]
    [page] = _requests("GET", query=some, count=1)
    assert _ask(page).count(b"<Contents>") == PAGE_KEYS, "the page is not full"
    for model in (IndexChange, IndexSum, IndexSumState):
        model.objects.all().delete()

    def compute_sums(_):
        while not index_sums.update():
            pass

    questions = [index_queries.IndexQuery(through, wants_sections=True)] * REPEATS
    prefix = f"new/{count}/"
    return {
        "PUT of 4 KiB": _busy_ms(_ask, _requests("PUT", prefix, body=BODY)),
        "GET of 4 KiB": _busy_ms(_ask, _requests("GET", prefix)),
        f"LIST of {PAGE_KEYS} keys": _busy_ms(_ask, _requests("GET", query=some)),
        "the overview": _busy_ms(client.get, ["/admin/"] * REPEATS),
        "computing the sums of an old index, once": _busy_ms(compute_sums, [None]),
        "comparing the index with a peer's": _busy_ms(index_queries.run_query, questions),
        **_measure_rule(client),
    }


def _measure_rule(client):
    """Return what the statuses of a rule cost whose first copy has not begun."""
    from replication.regions.connections import region_writes
    from replication.regions.rules import rule_writes
    from rs3gw.common import process_state

    def read(path):
        # A status is otherwise kept for a second.
        process_state.reset()
        response = client.get(path)
        assert response.status_code == 200, response.content

    region = region_writes.save_region(name="far", endpoints=["127.0.0.1:9"], pairing_key="k" * 64)
    rule_writes.save_rule(name="all", bucket=BUCKET, region=region)
    paths = {
        "a rule's status": "/api/rules/all/",
        "a page of what it has not delivered": "/api/rules/all/undelivered/",
    }
    found = {name: _busy_ms(read, [path] * REPEATS) for name, path in paths.items()}
    region_writes.delete_region(region=region, rules=["all"])
    return found


def _admin():
    from django.contrib.auth import get_user_model

    users = get_user_model().objects
    return users.filter(username="olga").first() or users.create_superuser("olga")


def _begin():
    from replication.log.writes import bucket_writes
    from rs3gw.common import identity
    from rs3gw.s3.accounts import access_keys
    from rs3gw.storage import clock_shards

    identity.ensure()
    clock_shards.init_clock()
    access_keys.create_access_key(access_key_id=ACCESS_KEY, secret_key=SECRET_KEY)
    bucket_writes.create_bucket(name=BUCKET, owner="root")
    for request in _requests("PUT", "photos/model", body=BODY, count=1):
        _ask(request)


def _grow(start, end):
    from django.db import connection

    random = HASH[connection.vendor]
    with connection.cursor() as cursor:
        if connection.vendor == "sqlite":
            # Rows in random order touch every page of the indexes: too slow with a node's cache.
            cursor.execute(f"PRAGMA cache_size=-{FILL_CACHE_KIB}")
            cursor.execute("PRAGMA synchronous=OFF")
        with _without_indexes(cursor) if end > GROWN_OBJECTS_MAX else contextlib.nullcontext():
            # Each part is a transaction, so that the log of the database stays small.
            for first in range(start, end, GROWN_OBJECTS_MAX):
                count = min(end - first, GROWN_OBJECTS_MAX)
                multiply(
                    TABLE,
                    count,
                    like="1 = 1 ORDER BY id LIMIT 1",
                    key=f"'photos/' || {SCATTERED.replace('n.i', f'(n.i + {first})')}",
                    seq=f"1000000 + {first} + n.i",
                    # These rows are not what their model's sums say.
                    listed_sum="NULL",
                    sha256=random.format(bytes=32),
                    etag=random.format(bytes=16),
                )
                sys.stderr.write(f"{first + count:,} rows\n")
    # The next connection has the settings of a node again.
    connection.close()


@contextlib.contextmanager
def _without_indexes(cursor):
    """Drop the indexes of the table in SQLite for a while, but for those of its constraints."""
    cursor.execute(
        "SELECT name, sql FROM sqlite_master WHERE type = 'index' AND tbl_name = %s AND sql > ''",
        [TABLE],
    )
    indexes = cursor.fetchall()
    for name, _ in indexes:
        cursor.execute(f'DROP INDEX "{name}"')
    yield
    for name, statement in indexes:
        cursor.execute(statement)
        sys.stderr.write(f"{name} is built\n")


def _index_bytes():
    from django.db import connection

    with connection.cursor() as cursor:
        if connection.vendor == "postgresql":
            cursor.execute(f"SELECT pg_total_relation_size('{TABLE}')")
            return cursor.fetchone()[0]
        found = []
        for name in ("page_count", "freelist_count", "page_size"):
            cursor.execute(f"PRAGMA {name}")
            found.append(cursor.fetchone()[0])
        pages, free, size_bytes = found
        return (pages - free) * size_bytes


def main():
    """Grow the index from size to size, and print what was found at each."""
    directory, *sizes = sys.argv[1:]
    # What it says while it works is no part of its answer.
    with contextlib.redirect_stdout(sys.stderr):
        prepare(Path(directory))
        _begin()
        found, empty_bytes, start = {}, _index_bytes(), 0
        for end in map(int, sizes):
            _grow(start, end)
            start = end
            found[end] = {"busy_ms": measure(end)}
            if end <= GROWN_OBJECTS_MAX:
                found[end]["entry_bytes"] = (_index_bytes() - empty_bytes) / end
            sys.stderr.write(f"{end}: {found[end]}\n")
    sys.stdout.write(json.dumps(found))


if __name__ == "__main__":
    main()
