"""A backfill from a member never locks the local database for long."""

from replication.log.core.batch_encoding import decode_batch
from replication.log.receiving import copy_on_join
from rs3gw.storage.models import ObjectVersion

OBJECTS = 2 * copy_on_join.MERGE_ROWS + 5


def test_backfill_page_is_applied_in_several_transactions(region, bucket, monkeypatch):
    for number in range(OBJECTS):
        region.put(bucket, f"k{number:03}")
    page = decode_batch(copy_on_join.encode_page(0))
    ObjectVersion.objects.all().delete()
    join_page, counts = copy_on_join.merge_page, []

    def noted(batch):
        counts.append(len(batch.events))
        join_page(batch)

    monkeypatch.setattr(copy_on_join, "merge_page", noted)
    copy_on_join.merge_entries(page)
    assert counts == [copy_on_join.MERGE_ROWS, copy_on_join.MERGE_ROWS, 5]
    assert ObjectVersion.objects.count() == OBJECTS
