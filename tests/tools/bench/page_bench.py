"""Times every page beside many objects, and the count of usage that follows an upgrade.

ROWS=12500000 TESTS_SCRATCH_DIR=/tmp pytest -s tests/tools/bench/page_bench.py
"""

import os
import sys
import time
from contextlib import contextmanager

import pytest
from django.db import connection

from replication.models import CopyGroup
from rs3gw.common import database
from rs3gw.storage import usage, usage_recount
from tests.helpers import cache_checks
from tests.helpers.fixtures.operator_node import *  # noqa: F403
from tests.integration.console import page_tour

ROWS = int(os.environ.get("ROWS", "1000000"))
BATCH_ROWS = 250_000
ADD_BODIES = (
    "INSERT INTO replication_regionbody (sha256, size_bytes, nodes, is_needed, is_settled, "
    "was_protected, since_ms) SELECT sha256, 20000, 'node-1 node-2', 1, 1, 1, 0 "
    "FROM storage_bodylocation ORDER BY sha256"
)


@contextmanager
def seconds():
    """Yield a list that gets the processor time and the elapsed time."""
    taken, began = [], (time.process_time(), time.monotonic())
    yield taken
    taken += [time.process_time() - began[0], time.monotonic() - began[1]]


def drop_triggers():
    for (name,) in database.fetch_all("SELECT name FROM sqlite_master WHERE type = 'trigger'", ()):
        connection.connection.execute(f"DROP TRIGGER {name}")


def fill():
    """Add the rows without triggers, and what the census would make of them."""
    page_tour.count_copies()
    drop_triggers()
    for start in range(0, ROWS, BATCH_ROWS):
        page_tour.add_rows(start, min(ROWS, start + BATCH_ROWS))
    bodies = database.execute(ADD_BODIES, ())
    CopyGroup.objects.create(nodes="node-1 node-2", bodies=bodies, size_bytes=20_000 * bodies)


@pytest.mark.timeout(0)
@pytest.mark.django_db(transaction=True)
def test_print_the_slowest_pages(console, node, region, put_object, settings, monkeypatch):
    page_tour.refuse_connections(monkeypatch)
    page_tour.set_up(console, region, put_object)
    page_tour.add_members(settings, node)
    fill()
    with seconds() as counting:
        usage_recount.install_triggers()
        usage.measure(seconds_max=3600)
    lines = ["", f"{ROWS:,} rows were counted in {counting[0]:.1f} s of processor time"]
    with cache_checks.unchecked():
        pages = page_tour.tour(console, region, seconds)
    lines.append(f"The slowest of {len(pages)} pages, by processor time and elapsed time:")
    for visit in sorted(pages, key=pages.get, reverse=True)[:25]:
        lines.append("{:.2f} s {:.2f} s {}".format(*pages[visit], visit.url))
    sys.stdout.write("\n".join(lines))
    # They would slow down the emptying of the database.
    drop_triggers()
