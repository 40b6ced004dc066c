"""Which members get the copies of a new body while some are unreachable."""

import pytest

from replication.bodies.core.body_placement import write_targets

ORDER = ["a", "b", "c", "d"]


@pytest.mark.parametrize(
    ("reachable", "factor", "expected"),
    [
        ("abcd", 2, ["a", "b"]),
        ("bcd", 2, ["b", "c"]),
        ("acd", 2, ["a", "c"]),
        ("cd", 2, ["c", "d"]),
        ("d", 2, ["d", "a"]),
        ("", 2, ["a", "b"]),
        ("bcd", 0, ["b", "c", "d", "a"]),
    ],
)
def test_next_member_in_order_replaces_unreachable_holder(reachable, factor, expected):
    assert write_targets(ORDER, set(reachable), factor) == expected
