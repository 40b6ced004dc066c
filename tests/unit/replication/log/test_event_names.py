"""How logs name changes."""

from replication.log.core.batch_encoding import format_dot_ranges


def test_consecutive_event_ids_are_formatted_as_one_range():
    dots = [(256, 7), (256, 8), (256, 9), (512, 1), (256, 10), (256, 12), (256, 12)]
    assert format_dot_ranges(dots) == ["256.7-9", "512.1", "256.10", "256.12", "256.12"]
    assert format_dot_ranges([]) == []
