"""The fixtures of this folder: two regions in one process."""

from tests.helpers.fixtures.two_regions import *  # noqa: F403
