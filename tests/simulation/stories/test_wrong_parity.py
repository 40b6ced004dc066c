"""A write checks in memory that its parity gives the data, so a wrong parity reaches no disk."""

import pytest

from tests.simulation.regions.body_life.client_writes import (
    LONE_NODE,
    THREE_NODES,
    Write,
    each_layout,
    one_of_each,
    wait_until_final,
)
from tests.simulation.regions.body_life.piece_damage import wrong_parity


def require_right_parity(region, writes):
    """Read without the first two pieces of each body, which takes both parity pieces."""
    wait_until_final(region, writes)
    for write in writes:
        with region.without(*(path.parents[3] for path in write.files()[:2])):
            assert write.is_readable(), write


@pytest.mark.parametrize(
    ("region", "parity"), [(LONE_NODE, 0), (LONE_NODE, 1), (THREE_NODES, 1)], indirect=["region"]
)
def test_write_stores_copies_while_the_code_is_wrong(region, parity):
    with wrong_parity(parity):
        writes = [write.send().publish() for write in one_of_each(region)]
        # The queue tries to code them too.
        for ticks in (0, 5):
            region.wait(ticks)
            for write in writes:
                assert all(path.read_bytes() == write.data for path in write.files()), write
                assert write.survives() == 2, write
    require_right_parity(region, writes)


@each_layout
def test_wrong_parity_late_in_a_streamed_body_stores_nothing(region):
    write = Write(region, "streamed")
    with wrong_parity(after_bytes=2**21):
        write.try_to_send()
    assert write.status >= 500 and not write.exists() and not write.files(), write
    region.wait_for(lambda: not region.temporary_files())
    require_right_parity(region, [write.send().publish()])
