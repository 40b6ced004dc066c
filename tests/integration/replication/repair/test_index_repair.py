"""A damaged index row is restored from a member; a row that no member has is kept."""

import json
from io import StringIO

import pytest
from django.conf import settings as django_settings
from django.db import connection

from replication.jobs.turns import run_time_slice
from replication.log.member_endpoints import ENTRIES_BY_DOT
from replication.log.receiving import copy_on_join
from replication.log.writes import bucket_writes, object_writes, quorum_reads
from replication.models import DamagedBody, HealingJob
from replication.repair import index_repair
from replication.repair.healing import body_health, scrub_jobs
from rs3gw.bodies import body_reads
from rs3gw.common import database
from rs3gw.storage import rows, selectors
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.errors import EntryDamaged
from rs3gw.storage.models import ObjectVersion
from tests.helpers.answers import members_answer
from tests.helpers.command_lines import call_rs3gw
from tests.integration import healing_rounds
from tests.integration.storage.row_damage import COLUMNS, corrupt_column

FOREIGN = 77 << 8


class Member:
    """A member that goes on holding what this node held when it was told to remember."""

    def __init__(self):
        self.entries, self.keys = {}, {}

    def remember(self, bucket):
        for version in ObjectVersion.objects.all():
            dot = version.actor, version.seq
            self.entries[dot] = copy_on_join.encode_entries_by_dot([dot])
            self.keys[version.key] = quorum_reads.encode_key_response(bucket, version.key, "")

    def answer(self, node_id, path, body):
        asked = json.loads(body)
        if path == ENTRIES_BY_DOT.path:
            (dot,) = asked["dots"][:1]
            found = self.entries.get(tuple(dot), copy_on_join.encode_entries_by_dot([]))
        else:
            found = self.keys.get(asked["key"], quorum_reads.encode_key_response(None, "", ""))
        return found


@pytest.fixture
def member(region, monkeypatch):
    region.add("east-2", FOREIGN)
    played = Member()
    members_answer(monkeypatch, played.answer)
    return played


@pytest.fixture
def put(region, bucket):
    return lambda key, text="text": region.put(bucket, key, text)


def all_rows():
    ids = list(ObjectVersion.objects.values_list("pk", flat=True))
    return sorted(row[1:] for row in rows.read_rows(ids))


@pytest.mark.parametrize("column", COLUMNS)
def test_damage_in_any_column_is_repaired_from_member(member, bucket, put, column):
    entry = put("k")
    put("other")
    object_writes.set_attribute(
        bucket=bucket, key="k", version_id=None, name=TAGGING, value=lambda _: {"colour": "blue"}
    )
    before = all_rows()
    member.remember(bucket)
    corrupt_column(column, entry.row_id)
    assert all_rows() != before
    assert index_repair.repair_rows(entry.row_id)
    assert all_rows() == before
    assert b"".join(body_reads.open_body(selectors.find_entry(bucket, "k"))) == b"text"
    noted = DamagedBody.objects.all()
    # Which version readers see, a node knows by itself.
    assert [row.repaired_at is None for row in noted] == ([] if column == "is_latest" else [False])


def test_key_with_invalid_utf8_is_repaired(member, bucket, put):
    if connection.vendor != "sqlite":
        # PostgreSQL takes no such bytes.
        return
    entry = put("k")
    before = all_rows()
    member.remember(bucket)
    with connection.cursor() as cursor:
        cursor.execute("UPDATE storage_objectversion SET key = CAST(x'ff' AS TEXT)")
    assert index_repair.repair_rows(entry.row_id)
    assert all_rows() == before


def define_index(text):
    """Change the definition of one of SQLite's indexes, but not its entries."""
    with connection.cursor() as cursor:
        cursor.execute("PRAGMA writable_schema=ON")
        cursor.execute("UPDATE sqlite_master SET sql = %s WHERE name = 'storage_ov_key'", [text])
        cursor.execute("PRAGMA writable_schema=RESET")


def test_row_that_differs_from_sqlites_own_index_is_repaired(member, bucket, put):
    if connection.vendor != "sqlite":
        # PostgreSQL does not look for index entries when it deletes a row.
        return
    entry = put("k")
    before = all_rows()
    member.remember(bucket)
    [text] = database.fetch_one("SELECT sql FROM sqlite_master WHERE name = 'storage_ov_key'", ())
    define_index(f"{text} WHERE 0")
    corrupt_column("version_id", entry.row_id)
    define_index(text)
    assert index_repair.repair_rows(entry.row_id)
    assert all_rows() == before
    assert database.fetch_all("SELECT * FROM pragma_integrity_check", ()) == [("ok",)]


def test_two_damaged_versions_of_one_key_are_repaired_together(member, bucket, put):
    bucket_writes.put_bucket_setting(bucket=bucket, name="versioning", value="Enabled")
    first, second = put("k", "one"), put("k", "two")
    before = all_rows()
    member.remember(bucket)
    for entry in (first, second):
        corrupt_column("etag", entry.row_id)
        corrupt_column("seq", entry.row_id)
    assert index_repair.repair_rows(first.row_id)
    assert all_rows() == before


def test_single_node_keeps_damaged_row_until_operator_removes_it(region, bucket, put, monkeypatch):
    entry = put("k")
    corrupt_column("etag", entry.row_id)
    before = all_rows()
    for _ in range(2):
        assert not index_repair.repair_rows(entry.row_id)
    healing_rounds.settle()
    assert all_rows() == before
    with pytest.raises(EntryDamaged):
        selectors.find_entry(bucket, "k")
    assert (body_health.summary().damaged_entries, body_health.summary().damaged) == (1, 0)
    (noted,) = DamagedBody.objects.all()
    assert str(noted) == "photos/k"
    kept = json.loads((django_settings.RS3GW_DATA_DIR / noted.path).read_text())
    assert (kept["key"], kept["sha256"]) == ("k", entry.sha256)

    out = StringIO()
    call_rs3gw("scrub", "--give-up-entries", stdout=out)
    assert out.getvalue() == "1 damaged index entries were removed\n"
    assert selectors.find_entry(bucket, "k") is None
    assert body_health.summary().damaged_entries == 0
    put("k", "anew")
    assert b"".join(body_reads.open_body(selectors.find_entry(bucket, "k"))) == b"anew"


def test_damaged_row_unknown_to_members_is_not_removed(member, bucket, put):
    put("other")
    member.remember(bucket)
    entry = put("k")
    corrupt_column("size_bytes", entry.row_id)
    assert not index_repair.repair_rows(entry.row_id)
    assert ObjectVersion.objects.filter(key="k").exists()


def test_scrub_repairs_rows_that_are_never_read(member, bucket, put):
    entries = [put(f"k{number}") for number in range(3)]
    before = all_rows()
    member.remember(bucket)
    corrupt_column("metadata", entries[1].row_id)
    job = scrub_jobs.start_scrub("test")
    run_time_slice(job)
    job = HealingJob.objects.get(pk=job.pk)
    assert (job.state, job.damaged_bodies) == ("done", 1)
    assert all_rows() == before


def test_change_to_damaged_row_is_applied_on_retry(member, region, bucket, put):
    entry = put("k")
    member.remember(bucket)
    corrupt_column("context", entry.row_id)
    assert region.arrive(bucket, "k", FOREIGN, 1) == "retry"
    assert region.arrive(bucket, "k", FOREIGN, 1) == "applied"
