"""Regions in this process."""

from tests.helpers.fixtures.mirror_lives import *  # noqa: F403
from tests.helpers.fixtures.region_worlds import *  # noqa: F403
