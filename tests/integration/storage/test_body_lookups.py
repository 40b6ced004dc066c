"""Sweeps look up every body by its hash, so one lookup must not scan all objects."""

import re

from django.db import connection

from rs3gw.bodies import indexed_sizes, tiered_bodies
from rs3gw.common import clock
from rs3gw.storage import rows
from tests.helpers import collector


def test_lookups_by_hash_use_the_index(db, settings, tmp_path):
    settings.RS3GW_DATA_DIR = tmp_path
    sha256, statements = "a" * 64, []
    rows.upsert_inline(sha256, b"unused")

    def record(execute, sql, params, many, context):
        statements.append((sql, params[0] if many else params))
        return execute(sql, params, many, context)

    with connection.execute_wrapper(record):
        assert collector.collect(now=clock.now() + 60, grace_seconds=1) == 1
        assert not tiered_bodies.is_needed_on_disk(sha256)
        assert not indexed_sizes.read([sha256])

    lookups = [
        (sql, params)
        for sql, params in statements
        if re.search(r'objectversion(".| WHERE | v WHERE v.)"?sha256"? [=>]', sql)
        and sha256 in params
    ]
    assert len(lookups) == 4
    for sql, params in lookups:
        with connection.cursor() as cursor:
            cursor.execute(f"EXPLAIN QUERY PLAN {sql}", params)
            assert "storage_ov_sha256" in str(cursor.fetchall()), sql
