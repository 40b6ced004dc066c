"""Nodes are killed while pieces have their names, but no rows. No scrub is needed afterwards."""

from itertools import count

import pytest

from replication.models import HealingItem, ItemKind
from rs3gw.bodies import awaited_objects
from rs3gw.bodies.steps import deletes
from rs3gw.common import clock
from rs3gw.storage.core.pieces import CODED_BYTES_MIN
from rs3gw.storage.disks import body_locations, file_marks, unknown_files
from rs3gw.storage.disks.new_files import NewFiles
from tests.simulation.regions.body_life.coded_regions import LARGE, coded, pass_grace_periods
from tests.simulation.regions.body_life.storage_nodes import Crash, hash_of


def code_until_killed(region, recorded_nodes):
    """Code an object until so many nodes have recorded their pieces, and the next is killed."""
    key = region.put(CODED_BYTES_MIN + 1)
    region.wait(2)
    calls = count()

    def or_crash(record):
        def record_or_crash(files):
            if next(calls) == recorded_nodes:
                raise Crash
            record(files)

        return record_or_crash

    with pytest.MonkeyPatch.context() as patch:
        # A node records its first files of a body in one way, and further files in the other.
        patch.setattr(NewFiles, "record_without_object", or_crash(NewFiles.record_without_object))
        patch.setattr(body_locations, "record_all", or_crash(body_locations.record_all))
        region.protect(disks=2)
        with pytest.raises(Crash):
            region.wait(30)
    return key


@pytest.mark.parametrize(
    ("disks", "recorded_nodes"),
    [((4,), 0), ((2, 2, 2), 0), ((2, 2, 2), 2)],
    ids=["a lone node", "a holder", "the node that codes"],
)
def test_pieces_without_rows_go_with_their_object(region_with_disks, disks, recorded_nodes):
    region = region_with_disks(*disks)
    key = code_until_killed(region, recorded_nodes)
    sha256 = hash_of(region.objects.pop(key))
    assert any(path.name != sha256 for path in region.files_with(sha256))
    assert region.s3("DELETE", key).status == 204
    for node in region.up:
        node.restart()
    pass_grace_periods(region)
    assert region.files_with(sha256) == []
    for node in region.up:
        with node.entered():
            assert not file_marks.existing() and not unknown_files.waiting().exists()


def test_delete_that_a_killed_member_has_not_answered_is_soon_tried_again(
    region_with_disks, monkeypatch
):
    region = coded(region_with_disks(2, 2, 2))
    node = region.up[0]
    assert region.s3("DELETE", LARGE).status == 204
    region.wait(2)
    # The member dies between the two questions that precede a delete.
    monkeypatch.setattr(awaited_objects, "referenced_by_members", lambda _: set())
    region.stop(region.up[2])
    with node.entered():
        items = HealingItem.objects.filter(kind=ItemKind.DELETE)
        deletes.run([items.get()])
        wait = items.get().next_attempt_at - clock.utcnow()
    assert 0 < wait.total_seconds() <= deletes.AWAITED_SECONDS
    assert len(node.files("pieces")) >= 2
