"""The format of moved bodies, and when their copies may be deleted."""

import hashlib
import random

import pytest

from rs3gw.s3.tiers.core import blocks
from rs3gw.s3.tiers.core.blocks import BLOCK_BYTES, FRAME_BYTES
from rs3gw.s3.tiers.core.copies import CopyUsage, may_delete
from rs3gw.storage.core.attribute_merging import TIER, Attribute, TierMark, supersedes
from rs3gw.storage.core.siblings import Stamp


def encoded(size):
    data = random.Random(size).randbytes(size)
    name = hashlib.sha256(data).hexdigest()
    return data, name, b"".join(blocks.encode([data], name))


@pytest.mark.parametrize("size", [1, BLOCK_BYTES, BLOCK_BYTES + 1, 3 * BLOCK_BYTES])
def test_every_range_decodes_to_original_bytes(size):
    data, name, stored = encoded(size)
    assert len(stored) == blocks.stored_size(size)
    edges = {0, 1, BLOCK_BYTES - 1, BLOCK_BYTES, BLOCK_BYTES + 1, size - 1, size}
    for start, end in [(a, b) for a in edges for b in edges if a < b <= size]:
        first, last = blocks.stored_range(size, start, end - start)
        found = blocks.decode([stored[first : last + 1]], name, start, end - start)
        assert b"".join(found) == data[start:end]


def test_changed_swapped_and_missing_blocks_are_detected():
    data, name, stored = encoded(2 * BLOCK_BYTES)
    first, second = stored[:FRAME_BYTES], stored[FRAME_BYTES:]
    for wrong in (b"xx" + stored[2:], second + first, first, b"", encoded(3 * BLOCK_BYTES)[2]):
        with pytest.raises(blocks.DamagedCopy):
            list(blocks.decode([wrong], name, 0, len(data)))
    with pytest.raises(blocks.DamagedCopy):
        list(blocks.encode([data[1:]], name))


def test_remote_copy_is_deletable_only_if_unused_or_back_on_disk():
    assert may_delete([CopyUsage.UNUSED, CopyUsage.UNUSED])
    assert may_delete([CopyUsage.ON_MY_DISK, CopyUsage.ON_OTHER_DISKS])
    assert not may_delete([CopyUsage.UNUSED, CopyUsage.ON_OTHER_DISKS])
    assert not may_delete([CopyUsage.ON_MY_DISK, CopyUsage.NEEDED])
    assert not may_delete(["an answer of a later release"])


def test_later_tier_transition_wins_despite_clock_skew():
    first = Attribute(TIER, TierMark(1, "a", "A").to_json(), Stamp(1, 1, 900))
    second = Attribute(TIER, TierMark(2).to_json(), Stamp(2, 1, 100))
    assert supersedes(second, first)
    assert not supersedes(first, second)
