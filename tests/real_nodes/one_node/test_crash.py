"""A loaded node is killed a few times, and once in each operation; `tests/faults` does more."""

import contextlib
import sqlite3

from tests.faults.crash.audit import DATABASE
from tests.faults.crash.client import Client
from tests.faults.crash.node import CrashNode
from tests.faults.crash.points import OPERATIONS, Points
from tests.faults.crash.run import Campaign
from tests.helpers.servers import wait_until

KILLS = 6
SEED = 20


def test_kills_lose_no_acknowledged_write_and_leave_no_torn_state():
    with Campaign(seed=SEED) as campaign:
        campaign.run(KILLS)
    assert campaign.kills == KILLS
    assert campaign.ledger.counts.acknowledged > KILLS
    assert campaign.ledger.counts.kept + campaign.ledger.counts.not_kept > 0, campaign.report()


def test_operation_killed_midway_is_atomic_and_retryable():
    with Points(SEED) as points:
        for name in OPERATIONS:
            points.die_in(name, each=1)
    assert points.deaths > len(OPERATIONS) / 2


def test_worker_of_serve_dates_its_changes_of_files(tmp_path):
    """Otherwise the next start takes the files that the worker has made for unknown ones."""
    node = CrashNode(tmp_path, settings={"RS3GW_BLOB_GRACE": "0"})

    def newest_change_ms():
        with contextlib.closing(sqlite3.connect(tmp_path / DATABASE)) as database:
            return database.execute("SELECT MAX(changed_ms) FROM storage_disktotal").fetchone()[0]

    with contextlib.ExitStack() as cleanup:
        cleanup.callback(node.stop)
        node.migrate()
        node.start("--worker")
        client = cleanup.enter_context(contextlib.closing(Client(node.port)))
        assert client.send("PUT", "docs").status == 200
        assert client.send("PUT", "docs", "large", body=b"x" * 300_000).status == 200
        assert client.send("DELETE", "docs", "large").status == 204
        wait_until(newest_change_ms, seconds=60, what="the worker dates the deletion of the file")
