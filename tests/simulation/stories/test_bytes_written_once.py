"""A body has its final pieces when its write is answered, and nothing touches them afterwards."""

from itertools import combinations

import pytest

from rs3gw.common import clock
from tests.simulation.regions.body_life.client_writes import (
    each_layout,
    one_of_each,
    three_nodes,
    wait_until_final,
)
from tests.simulation.regions.body_life.file_watch import watched_files
from tests.simulation.regions.body_life.storage_nodes import REBUILD_AFTER_SECONDS


@each_layout
def test_answer_finds_the_final_pieces_and_the_queue_has_nothing_to_do(region):
    writes = one_of_each(region)
    for write in writes:
        with watched_files() as touches:
            write.send()
        assert write.is_final(), write
        assert len({path for action, path in touches if action == "write"}) == len(write.files())
        assert {action for action, _ in touches} == {"write", "name"}
    assert not region.temporary_files()
    with watched_files() as touches:
        region.wait(3)
        for write in writes:
            write.publish()
        region.wait(3)
        clock.sleep(REBUILD_AFTER_SECONDS)
        region.wait(3)
    assert touches == []
    region.require_readable()


@each_layout
def test_any_two_disks_can_go_in_the_moment_after_the_answer(region):
    writes = [write.send().publish() for write in one_of_each(region)]
    # No worker runs from here on.
    for number, disks in enumerate(combinations(region.disks, 2)):
        with region.without(*disks):
            for write in writes:
                assert write.is_readable(region.up[number % len(region.up)]), (write, disks)


@three_nodes
def test_any_node_can_go_in_the_moment_after_the_answer(region):
    writes = [write.send().publish() for write in one_of_each(region)]
    for node in region.nodes:
        region.stop(node)
        assert all(write.is_readable(region.up[0]) for write in writes), node.name
        region.connect(node)


@three_nodes
def test_async_write_keeps_a_copy_on_its_node_and_ends_as_pieces(region):
    region.up[0].api("PUT", "buckets/docs/consistency", {"write": "async"})
    region.wait(2)
    writes = one_of_each(region)
    for write in writes[:-1]:
        with watched_files() as touches:
            write.send()
        assert all(str(write.node.directory) in path for _, path in touches)
        [copy] = write.files()
        assert copy.parents[3] in write.node.disks and copy.read_bytes() == write.data
    writes[-1].send()
    for write in writes:
        write.publish()
    wait_until_final(region, writes)
    region.require_readable()


@pytest.mark.parametrize("mode", ["async", "quorum"])
def test_copies_are_written_once_on_their_holders(region_with_disks, pushes_in_this_thread, mode):
    region = region_with_disks(1, 1, 1)
    region.up[0].api("PUT", "buckets/docs/consistency", {"write": mode})
    region.wait(2)
    writes = one_of_each(region)
    with watched_files() as touches:
        for write in writes:
            write.send().publish()
        region.wait(3)
    written, named = ({one.path for one in touches if one.action == a} for a in ("write", "name"))
    assert len(written) == len({path for path in named if "/trash/" not in path})
    assert {write.survives("node") for write in writes} == {1}
    assert not region.temporary_files()


@three_nodes
def test_async_write_is_answered_while_all_other_nodes_are_down(region):
    first, *others = region.nodes
    first.api("PUT", "buckets/docs/consistency", {"write": "async"})
    region.wait(2)
    for node in others:
        region.stop(node)
    writes = [write.send().publish() for write in one_of_each(region)]
    region.wait(2)
    region.require_readable()
    for node in others:
        region.start(node)
    wait_until_final(region, writes)
    region.require_readable()
