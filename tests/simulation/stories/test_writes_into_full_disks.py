"""What is accepted has room for its final form. The disks here are small, and files fill them."""

from itertools import cycle, islice

import pytest

from tests.simulation.regions.body_life.client_writes import (
    LONE_NODE,
    SIZES,
    THREE_NODES,
    Write,
    wait_until_final,
)
from tests.simulation.regions.body_life.coded_regions import pass_grace_periods
from tests.simulation.regions.body_life.small_disks import MB, use_small_disks


@pytest.fixture
def taken():
    return {}


@pytest.fixture
def sizes(monkeypatch, taken):
    return use_small_disks(monkeypatch, taken)


@pytest.mark.parametrize(
    ("disks", "mode"),
    [(LONE_NODE, "quorum"), (THREE_NODES, "quorum"), (THREE_NODES, "async")],
    ids=["1 node", "3 nodes", "3 nodes, async"],
)
def test_all_that_a_burst_got_accepted_ends_protected(sizes, taken, protected_region, disks, mode):
    sizes.default_factory = lambda: 4 * MB
    # The report of its node does not show that one disk will be full first.
    taken[f"{len(disks)}-disk-1"] = MB
    region = protected_region(*disks)
    region.up[0].api("PUT", "buckets/docs/consistency", {"write": mode})
    region.wait(2)
    turns = zip(cycle(SIZES), cycle(region.up[:2]), strict=False)
    writes = [Write(region, kind, node=node) for kind, node in islice(turns, 15)]
    # No worker runs during the burst.
    accepted = [write for write in writes if write.try_to_send().status == 200]
    refused = [write for write in writes if write not in accepted]
    assert {write.status for write in refused} == {503}
    assert not any(write.exists() for write in refused)
    if mode == "quorum":
        assert [write for write in accepted if not write.is_final()] == []
    k = sum(disks) - 2
    assert sum(len(write.data) for write in accepted) > 0.6 * k * 3 * MB
    wait_until_final(region, [write.publish() for write in accepted])
    with region.without(*region.disks[:2]):
        region.require_readable()
    pass_grace_periods(region)
    assert [write for write in refused if write.files()] == []
    assert not region.temporary_files()


def test_node_with_room_stands_in_until_the_full_one_has_room(sizes, taken, protected_region):
    sizes.default_factory = lambda: 100 * MB
    region = protected_region(2, 2, 2, 2)
    full = region.nodes[-1]

    def nodes_of(write):
        return sorted(disk.partition("-")[0] for disk, _ in write.places())

    # These show where the map puts such bodies.
    models = [Write(region, kind).send().publish() for kind in SIZES]
    homes = list(map(nodes_of, models))
    assert any(str(full.number) in home for home in homes)
    for write in models:
        write.delete()
    pass_grace_periods(region)
    assert not any(write.files() for write in models)

    taken.update({disk.name: 96 * MB for disk in full.disks})
    writes = [Write(region, model.kind, like=model).send() for model in models]
    for _ in range(2):
        for write in writes:
            assert write.is_final() and write.survives("node") == 1, write
            assert str(full.number) not in nodes_of(write)
        region.wait(4)
    for write in writes:
        write.publish()

    def are_home():
        assert [one for one in writes if one.survives() < 2 or one.survives("node") < 1] == []
        return list(map(nodes_of, writes)) == homes

    taken.clear()
    region.wait_for(are_home, ticks=20)
    region.require_readable()
