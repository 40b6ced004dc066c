"""The fixtures of this folder: a node with an operator."""

from django.db import connection

from tests.helpers.fixtures.operator_node import *  # noqa: F403

collect_ignore = [] if connection.vendor == "sqlite" else ["test_page_costs.py"]
