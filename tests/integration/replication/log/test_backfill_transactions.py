"""A backfill from a member never locks the local database for long."""

from replication.log.core.envelope import decode_batch
from replication.log.receiving import backfill
from rs3gw.storage.models import ObjectVersion

OBJECTS = 2 * backfill.MERGE_ROWS + 5


def test_backfill_page_is_applied_in_several_transactions(region, bucket, monkeypatch):
    for number in range(OBJECTS):
        region.put(bucket, f"k{number:03}")
    page = decode_batch(backfill.encode_page(0))
    ObjectVersion.objects.all().delete()
    join_page, counts = backfill.merge_page, []

    def noted(batch):
        counts.append(len(batch.events))
        join_page(batch)

    monkeypatch.setattr(backfill, "merge_page", noted)
    backfill.merge_entries(page)
    assert counts == [backfill.MERGE_ROWS, backfill.MERGE_ROWS, 5]
    assert ObjectVersion.objects.count() == OBJECTS
