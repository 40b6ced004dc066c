"""The fixtures of this folder: a node with an operator."""

from tests.helpers.fixtures.operator_node import *  # noqa: F403
