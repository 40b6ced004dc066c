"""The fixtures of this folder: a node and an S3 endpoint."""

from tests.helpers.fixtures.s3_endpoint import *  # noqa: F403
