"""The fixtures of this folder: a node with an operator, and IAM clients of two accounts."""

import pytest

from rs3gw.s3.accounts import users
from tests.helpers.fixtures.operator_node import *  # noqa: F403
from tests.integration.s3.iam.iam_clients import iam_of


@pytest.fixture
def iam(bucket, put_object):
    """A client of the account root, which owns photos/cat."""
    put_object(bucket, "cat")
    return iam_of("root")


@pytest.fixture
def blue(node):
    users.create_user(user_id="blue")
    return iam_of("blue")
