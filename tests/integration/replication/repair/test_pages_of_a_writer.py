"""A member that lacks the last changes of a writer gets those, however they are searched."""

import pytest

from replication.log.core.batch_encoding import decode_batch
from replication.log.receiving import copy_on_join
from rs3gw.storage.models import ObjectVersion, VersionAttribute
from tests.helpers.large_data import add_buckets, add_small_objects


@pytest.mark.parametrize("few", [1, 100])
def test_pages_have_later_versions_and_those_with_later_attributes(region, monkeypatch, few):
    monkeypatch.setattr(copy_on_join, "FEW_CHANGES", few)
    monkeypatch.setattr(copy_on_join, "PAGE_ROWS", 2)
    [bucket] = add_buckets(["many"])
    for keys in ("abc", "defg", "hi"):
        add_small_objects(bucket, keys)
    stored = {one.key: one for one in ObjectVersion.objects.all()}
    writer = stored["d"].actor
    fields = {"name": "tagging", "value": {}, "set_actor": writer, "set_hlc": 1}
    for key, seq in (("a", 1), ("b", 5), ("g", 6)):
        dot = {"actor": stored[key].actor, "seq": stored[key].seq}
        VersionAttribute.objects.create(set_seq=seq, **dot, **fields)

    found, after = [], 0
    while (page := decode_batch(copy_on_join.encode_writer_page(writer, 2, after))).through:
        found, after = [*found, *(event.key for event in page.events)], page.through[0]

    assert found == ["b", "f", "g"]
