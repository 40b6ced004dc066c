"""Regions in this process."""

import pytest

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
