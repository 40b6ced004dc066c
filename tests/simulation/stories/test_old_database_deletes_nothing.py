"""A lone node goes on with an old database, and gives the numbers of lost changes to new ones."""

import contextlib
import sqlite3

from rs3gw.common import clock
from tests.simulation.regions.mirror_life.readings import as_owner


def test_mirror_keeps_the_objects_and_buckets_that_the_main_site_has_forgotten(new_life):
    with new_life() as life, contextlib.closing(sqlite3.connect(":memory:")) as snapshot:
        main, standby = life.at("main"), life.at("standby")
        life.wait(3)
        main.database.backup(snapshot)
        as_owner(main, "PUT", "builds")
        for bucket in ("logs", "builds"):
            as_owner(main, "PUT", bucket, "forgotten", body="text")
        life.wait(3)
        snapshot.backup(main.database)
        main.memory = None
        main.start()
        for _ in range(60):
            as_owner(main, "PUT", "logs", "new", body="text")

        for _ in range(3):
            clock.sleep(86_400)
            main.rest("POST", "failover/compare")
            for _ in range(3):
                clock.sleep(10), main.tick(), standby.tick()
        found = [as_owner(standby, "GET", name, "forgotten").status for name in ("logs", "builds")]
        assert found == [200, 200]
