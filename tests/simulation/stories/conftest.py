"""Regions in this process."""

import pytest

from rs3gw.s3.tiers import store
from tests.helpers.fixtures.body_lives import *  # noqa: F403
from tests.helpers.fixtures.mirror_lives import *  # noqa: F403
from tests.helpers.fixtures.region_worlds import *  # noqa: F403


@pytest.fixture
def protected_region(region_with_disks, pushes_in_this_thread):
    """A function that starts a region of which two disks may fail, with a `quorum` bucket."""

    def start(*disks):
        region = region_with_disks(*disks)
        region.protect(disks=2)
        region.up[0].api("PUT", "buckets/docs/consistency", {"write": "quorum"})
        region.wait(3)
        return region

    return start


@pytest.fixture
def region(protected_region, request):
    """A `protected_region`; a parameter gives the disks of each node."""
    return protected_region(*getattr(request, "param", [4]))


@pytest.fixture
def class_copies(monkeypatch):
    """What an endpoint in memory has. A real one would refuse the simulated time."""
    stored = {}

    class Store:
        def __init__(self, tier):
            self.tier = tier

        prepare = abort_old_uploads = listing = staticmethod(tuple)

        def put(self, copy, size_bytes, body, *_):
            stored[copy] = b"".join(body)
            self.tier.add(stored_bytes=size_bytes)

        def has(self, copy, *_):
            return copy in stored

        is_intact = has

        def read(self, copy, _, start, length):
            yield stored[copy][start : start + length]

        def page(self, sha256="", **_):
            return {one: len(stored[one]) for one in stored if sha256 in ("", one.sha256)}, ""

        def delete(self, copy):
            return bool(stored.pop(copy))

    monkeypatch.setattr(store, "EndpointStore", Store)
    return stored
