"""Corruption inside an index value, which no database detects, is never served."""

import json

import pytest
from django.db import connection
from django.utils import timezone
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from rs3gw.common import clock
from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import (
    bucket_rows,
    commit,
    damaged_rows,
    listing,
    row_checks,
    rows,
    selectors,
    version_attributes,
    versions,
)
from rs3gw.storage.core.attribute_merging import TAGGING, Attribute
from rs3gw.storage.core.objects import Entry, ObjectHeaders, PartInfo, ResolvedConflict
from rs3gw.storage.core.row_sums import dump, row_checksums
from rs3gw.storage.core.siblings import Stamp
from rs3gw.storage.disks import blobs
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import InlineBody, ObjectVersion
from rs3gw.storage.version_attributes import VersionDot
from tests.integration.storage.row_damage import (
    COLUMNS,
    corrupt_column,
    other_bucket,
)

HEADERS = ObjectHeaders(
    content_type="image/jpeg",
    owner="olga",
    cache_control="no-store",
    metadata={"one": "1", "Two": "x: y, z"},
    tags={"colour": "blue"},
)


@pytest.fixture
def entry(bucket):
    return write(bucket, "k", HEADERS)


def write(bucket, key, headers=HEADERS, **fields):
    body = blobs.stage([b"text"])
    found = Entry(
        bucket_id=bucket.pk,
        key=key,
        actor=0,
        seq=0,
        hlc=0,
        etag=body.md5_hex,
        sha256=body.sha256_hex,
        size_bytes=body.size_bytes,
        headers=headers,
        last_modified=timezone.now(),
        origin_node="node-1",
        **fields,
    )

    def change():
        stamp, _ = rows.allocate_stamp(0, 1)
        return versions.write_entry(found, stamp=stamp, inline=b"text")

    return commit.run(change)


def readers(bucket, key):
    """Return the client operations that read an object."""
    where = {"bucket": bucket, "prefix": "", "delimiter": "", "start_after": "", "max_keys": 10}
    return {
        "get": lambda: selectors.find_version(bucket, key),
        "get version": lambda: selectors.find_version(bucket, key, "null"),
        "list": lambda: listing.list_key_rows(**where).entries,
        "list keys": lambda: listing.list_keys(**where).entries,
        "list versions": lambda: listing.list_versions(bucket=bucket).entries,
    }


@pytest.mark.parametrize("column", COLUMNS)
def test_corrupt_column_is_never_returned(bucket, entry, column):
    sound = {name: read() for name, read in readers(bucket, "k").items()}
    assert all(sound.values())
    corrupt_column(column, entry.row_id)
    refused = 0
    for place, key in [(bucket, "k"), (other_bucket(), "k"), (bucket, "?")]:
        for name, read in readers(place, key).items():
            try:
                found = read()
            except EntryDamaged as error:
                assert (error.row_id, error.code) == (entry.row_id, "InternalError")
                refused += 1
            else:
                # A listing does not show what it does not tell of.
                assert not found or (name == "list" and found == sound["list"])
    assert refused >= 3
    assert damaged_rows.pop_reported() == {entry.row_id}


@pytest.mark.parametrize("column", ["version_id", "actor", "seq", "hlc", "context", "state"])
def test_write_over_corrupt_row_raises(bucket, entry, column):
    corrupt_column(column, entry.row_id)
    with pytest.raises(EntryDamaged):
        write(bucket, "k")


def test_write_repairs_wrong_is_latest_flag(bucket):
    first = write(bucket, "k", version_id="v1")
    second = write(bucket, "k", version_id="v2")
    corrupt_column("is_latest", first.row_id)
    third = write(bucket, "k", version_id="v3")
    marks = dict(ObjectVersion.objects.values_list("pk", "is_latest"))
    assert marks == {first.row_id: False, second.row_id: False, third.row_id: True}
    assert len(rows.read_entries(list(marks))) == 3


def test_index_scan_skips_corrupt_rows(bucket, entry):
    other = write(bucket, "k2")
    corrupt_column("etag", entry.row_id)
    found = rows.intact_entries(rows.read_rows([entry.row_id, other.row_id]))
    assert [entry.key for entry in found] == ["k2"]


def test_invalid_utf8_is_detected_as_corruption(bucket, entry):
    if connection.vendor != "sqlite":
        # PostgreSQL takes no such bytes, and its driver refuses to read them.
        return
    with connection.cursor() as cursor:
        cursor.execute("UPDATE storage_objectversion SET etag = CAST(x'ff41' AS TEXT)")
    for read in readers(bucket, "k").values():
        with pytest.raises(EntryDamaged):
            read()


def test_legitimate_updates_keep_row_checksums_valid(bucket, entry):
    tags = Attribute(TAGGING, {"colour": "red", "a": "ä"}, Stamp(9, 9, 2**60))
    commit.run(lambda: version_attributes.write(VersionDot(entry.actor, entry.seq), tags))
    assert selectors.find_entry(bucket, "k").headers.tags == {"colour": "red", "a": "ä"}
    rows.set_latest(entry.row_id, is_latest=False)
    rows.set_latest(entry.row_id, is_latest=True)
    target = other_bucket()
    commit.run(lambda: bucket_rows.move_versions(bucket, target, but=VectorClock()))
    assert selectors.find_entry(target, "k").etag == entry.etag
    assert ObjectVersion.objects.exclude(entry_sum=None).exists()


def test_rows_without_checksums_are_served_and_backfilled(bucket, entry):
    compact = json.dumps({"owner": "olga", "cache_control": "no-store"}, separators=(",", ":"))
    old = ObjectVersion.objects.filter(pk=entry.row_id)
    old.update(listed_sum=None, entry_sum=None)
    with connection.cursor() as cursor:
        cursor.execute("UPDATE storage_objectversion SET headers = %s", [compact])
    assert selectors.find_entry(bucket, "k").headers.owner == "olga"
    assert row_checks.check_next_rows(0) == (entry.row_id, [])
    assert row_checks.check_next_rows(entry.row_id) == (0, [])
    (row,) = rows.read_rows([entry.row_id])
    assert row_checksums(row) == row[24:]
    corrupt_column("etag", entry.row_id)
    assert row_checks.check_next_rows(0) == (entry.row_id, [entry.row_id])


def test_checksum_backfill_waits_while_older_release_may_run(bucket, monkeypatch):
    monkeypatch.setattr(damaged_rows, "checksums_start_time", lambda: clock.now() + 5)
    entry = write(bucket, "k")
    row_checks.check_next_rows(0)
    assert ObjectVersion.objects.get().entry_sum is None
    monkeypatch.undo()
    assert row_checks.check_next_rows(0) == (entry.row_id, [])
    assert ObjectVersion.objects.get().entry_sum is not None


def test_corrupt_inline_body_is_not_served_and_rewrite_repairs_it(bucket, entry):
    InlineBody.objects.update(data=b"tesu")
    assert rows.read_inline(entry.sha256) is None
    write(bucket, "k2")
    assert rows.read_inline(entry.sha256) == b"text"


texts = st.text(st.characters(exclude_categories=["Cs"], exclude_characters="\0"), max_size=12)
labels = st.dictionaries(texts, texts, max_size=4)
values = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False, allow_infinity=False)
    | texts,
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(texts, inner, max_size=3),
    max_leaves=8,
)


@settings(suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow])
@given(
    key=texts,
    metadata=labels,
    tags=labels,
    acl=st.dictionaries(texts, values, max_size=3),
    checksums=labels,
    context=st.dictionaries(st.integers(1, 2**62), st.integers(1, 2**62), max_size=4),
    content_type=texts,
)
def test_row_checksums_survive_database_round_trip(
    bucket, key, metadata, tags, acl, checksums, context, content_type
):
    """Catches text or numbers that a database returns in a different representation."""
    part = PartInfo(number=1, size_bytes=5, etag="e", sha256="s", checksums=checksums)
    headers = ObjectHeaders(content_type=content_type, acl=acl, metadata=metadata, tags=tags)
    written = Entry(
        bucket_id=bucket.pk,
        key=key,
        actor=7,
        seq=ObjectVersion.objects.count() + 1,
        hlc=5,
        context=VectorClock(context),
        headers=headers,
        checksums=checksums,
        parts=(part,),
        last_modified=timezone.now(),
        settles=ResolvedConflict(writes=(Stamp(1, 2, 3),), by=content_type),
    )
    row_id = rows.insert_entry(written, is_latest=True)
    (row,) = rows.read_rows([row_id])
    assert None not in row[24:]
    (read,) = rows.read_entries([row_id])
    assert (read.key, read.headers.metadata, read.checksums) == (key, metadata, checksums)
    assert read.context == written.context and dump(dict(read.headers.acl)) == dump(acl)
    if not acl:
        # What no client can send may need a second look.
        assert row_checksums(row) == row[24:]
