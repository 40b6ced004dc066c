"""Regions in this process."""

from tests.fixtures.mirror_lives import *  # noqa: F403
from tests.fixtures.region_worlds import *  # noqa: F403
