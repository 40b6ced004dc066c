"""The label in which a node announces its disks."""

import pytest

from cluster.core.disk_labels import SIZES_MAX, parse, to_label

TB = 10**12


def test_label_keeps_two_digits_of_each_size_and_which_disks_failed():
    label = to_label([16 * TB + 12345, -16 * TB, 16 * TB - 12345, 0, 996 * 10**9])
    assert label == "2x1.6e+13 1x1.0e+12 1x-1.6e+13"
    assert parse(label) == (16 * TB, 16 * TB, TB, -16 * TB)


def test_label_of_many_different_disks_has_the_largest():
    sizes = [n * TB for n in range(60, 0, -1)]
    assert parse(to_label(sorted(sizes))) == tuple(sizes[:SIZES_MAX])


def test_file_system_that_claims_endless_room_is_still_a_disk():
    assert len(parse(to_label([2**63]))) == 1


@pytest.mark.parametrize("word", ["", "x", "2xnan", "1x0.0e+00", "9999x1.0e+12", "1x1.0e+99"])
def test_malformed_word_is_skipped(word):
    assert parse(f"{word} 1x1.0e+12") == (TB,)
