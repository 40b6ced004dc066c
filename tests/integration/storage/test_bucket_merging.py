"""Two buckets of one name become one, without what a delete of the bucket had seen."""

import pytest

from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage import bucket_rows, commit
from rs3gw.storage.models import ObjectVersion
from tests.helpers.large_data import add_versions
from tests.integration.storage.row_damage import other_bucket


def dots(bucket):
    return set(ObjectVersion.objects.filter(bucket=bucket).values_list("actor", "seq"))


@pytest.mark.parametrize("writer", [None, 0, 1, 2])
def test_only_tombstones_that_the_delete_had_not_seen_move(bucket, writer):
    add_versions(bucket, "k", 0, deleted=9)
    seen = dict(sorted(dots(bucket)))
    unseen = set()
    if writer is not None:
        actor = sorted(seen)[writer]
        unseen.add((actor, seen[actor]))
        seen[actor] -= 1
    target = other_bucket()
    commit.run(lambda: bucket_rows.move_versions(bucket, target, but=VectorClock(seen)))
    assert dots(target) == unseen
    assert len(dots(bucket)) == 9 - len(unseen)
