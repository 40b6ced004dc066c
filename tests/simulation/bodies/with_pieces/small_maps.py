"""Maps of few shards, so that each seed can afford its own members and goals."""

from contextlib import contextmanager

import pytest

from rs3gw.bodies.core import shard_map, slot_shares, stored_map

SHARDS = 16


@contextmanager
def few_shards(count=SHARDS):
    with pytest.MonkeyPatch.context() as patch:
        for module in (shard_map, slot_shares, stored_map):
            patch.setattr(module, "SHARDS", count)
        _forget_maps()
        try:
            yield
        finally:
            _forget_maps()


def _forget_maps():
    for cached in (shard_map.adapt, shard_map.ranked_map, stored_map.unpack_map):
        cached.cache_clear()
