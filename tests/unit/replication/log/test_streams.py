"""Which bodies are sent outside their lane, and in which stream."""

import pytest

from replication.log.core.bandwidth_shares import (
    LARGE,
    choose_stream,
    rule_name_of_stream,
    small_change_stream,
)

INLINE = 16 * 1024
MIB = 1024 * 1024


@pytest.mark.parametrize(
    ("sizes", "stream"),
    [
        ([], ""),
        ([0], ""),
        ([INLINE], ""),
        ([INLINE + 1], "medium/photos"),
        ([MIB], "medium/photos"),
        ([MIB + 1], "large/photos"),
        ([INLINE] * 100, ""),
        ([5 * MIB, 1], "large/photos"),
    ],
)
def test_only_bodies_above_inline_limit_get_a_separate_stream(sizes, stream):
    assert choose_stream(sizes, "photos", "", inline_max_bytes=INLINE) == stream


def test_each_size_class_of_a_rule_has_separate_streams():
    streams = {small_change_stream("photos")} | {
        choose_stream([size], "photos", f"key {number}", inline_max_bytes=INLINE)
        for size in (MIB, 2 * MIB)
        for number in range(50)
    }
    # Large ones are sent a few at a time.
    assert len(streams) == 2 + len(LARGE)
    assert {rule_name_of_stream(stream) for stream in streams} == {"photos"}
