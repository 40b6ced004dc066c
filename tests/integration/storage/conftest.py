"""A node's store on the test database."""

import uuid
from dataclasses import replace

import pytest
from django.db import connection

from rs3gw.common import clock
from rs3gw.storage import bucket_rows, clock_shards, commit, rows, versions
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs

collect_ignore = [] if connection.vendor == "sqlite" else ["test_body_lookups.py"]


@pytest.fixture
def store(db):
    clock_shards.init_clock()


@pytest.fixture
def bucket(store):
    stamp, _ = rows.allocate_stamp(0, clock.now_ms())
    return bucket_rows.insert_bucket(
        name="photos", incarnation=uuid.uuid4(), owner="root", region="us-east-1", stamp=stamp
    )


@pytest.fixture
def put(bucket):
    def write(key, data=b"data", into=bucket):
        body = blobs.stage([data])
        body.install()
        entry = Entry(
            bucket_id=into.pk, key=key, actor=0, seq=0, hlc=0, last_modified=clock.utcnow()
        )
        entry = replace(
            entry, etag=body.md5_hex, sha256=body.sha256_hex, size_bytes=body.size_bytes
        )

        def change():
            stamp, _ = rows.allocate_stamp(clock_shards.shard_of(into.name, key), clock.now_ms())
            return versions.write_entry(entry, stamp=stamp, inline=body.inline)

        return commit.run(change)

    return write
