"""The sums that a node keeps always equal those that it would compute from its index."""

import random
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.db import connection, transaction

from replication.log.writes import bucket_writes, object_writes
from replication.models import IndexChange, IndexSum, IndexSumState
from replication.repair.anti_entropy import index_sums
from replication.repair.core.sum_arithmetic import consecutive_runs, sum_by_span
from rs3gw.common import identity
from rs3gw.storage import clock_shards
from rs3gw.storage.core.attribute_merging import TAGGING
from rs3gw.storage.models import ObjectVersion, VersionAttribute
from tests.integration.replication.index_rows import add_rows, put


@pytest.fixture
def bucket(db):
    identity.ensure()
    clock_shards.init_clock()
    made = bucket_writes.create_bucket(name="photos")
    put(made, "first", "text")
    stored_sums()
    return made


def stored_sums():
    assert any(index_sums.update() for _ in range(20))
    assert not IndexChange.objects.exists()
    return set(IndexSum.objects.values_list("bucket_id", "is_section", "actor", "number", "total"))


def recomputed_sums():
    for model in (IndexChange, IndexSum, IndexSumState):
        model.objects.all().delete()
    return stored_sums()


def test_index_range_checksums_match_known_values():
    sums = sum_by_span([(1, 7, 512, 300, "null live ü")], {7: "ab"})
    assert sums == {(0, 512, 1): 886338533108723, (7, 512, 1): 4071782657992248}
    assert consecutive_runs([1, 2, 4, 6, 7]) == [[1, 2], [4, 4], [6, 7]]


@pytest.mark.parametrize("seed", range(3))
def test_index_checksums_stay_correct_under_writes_during_initial_scan(bucket, seed, monkeypatch):
    monkeypatch.setattr(index_sums, "RECOUNT_ROWS", 3)
    monkeypatch.setattr(index_sums, "FOLD_ROWS", 4)
    rng = random.Random(seed)
    add_rows(40, step=20_000)
    IndexChange.objects.all().delete()
    position = index_sums.START
    while position:
        for _ in range(3):
            key = f"row-{rng.randrange(40)}"
            put(bucket, key, "new")
            for _ in range(rng.randrange(3)):
                object_writes.set_attribute(
                    bucket=bucket, key=key, version_id=None, name=TAGGING, value=lambda _: {}
                )
            if rng.random() < 0.3:
                object_writes.delete_object(bucket=bucket, key=key, version_id="null")
            if rng.random() < 0.2:
                index_sums.apply_pending_changes()
        position, _ = index_sums.recount(position)
    assert stored_sums() == recomputed_sums() != set()


def test_index_checksums_follow_moved_rows_and_are_deleted_with_bucket(bucket):
    before = stored_sums()
    other = bucket_writes.create_bucket(name="other")
    ObjectVersion.objects.update(bucket=other)
    assert before != stored_sums() == recomputed_sums()
    other.delete()
    assert stored_sums() == set()


@pytest.mark.parametrize("first_to_go", [ObjectVersion, VersionAttribute])
def test_attribute_counts_for_its_bucket_only_beside_its_version(bucket, first_to_go):
    object_writes.set_attribute(
        bucket=bucket, key="first", version_id=None, name=TAGGING, value=lambda _: {}
    )
    before, row = stored_sums(), first_to_go.objects.get()
    first_to_go.objects.all().delete()
    assert before != stored_sums() == recomputed_sums()
    row.save()
    assert stored_sums() == before


def test_dropped_trigger_is_recreated_on_next_update(bucket):
    table = " ON storage_objectversion" if connection.vendor == "postgresql" else ""
    with connection.cursor() as cursor:
        cursor.execute(f"DROP TRIGGER storage_objectversion_sum_insert{table}")
    put(bucket, "unrecorded", "text")
    index_sums.update(recount_rows=1)
    put(bucket, "recorded", "text")
    assert stored_sums() == recomputed_sums()


@pytest.mark.django_db(transaction=True)
def test_index_checksums_stay_correct_under_concurrent_updates(bucket, caplog):
    def repeat(number):
        try:
            for turn in range(25):
                if number < 3:
                    with transaction.atomic():
                        put(bucket, f"{number}/{turn % 5}", "text")
                else:
                    index_sums.update(recount_rows=turn % 2 * 1000)
        finally:
            connection.close()

    with ThreadPoolExecutor(5) as pool:
        list(pool.map(repeat, range(5)))
    assert stored_sums() == recomputed_sums()
    assert "did not match" not in caplog.text
