"""Regions in this process, and a real MinIO."""

from tests.helpers.fixtures.rule_worlds import *  # noqa: F403
