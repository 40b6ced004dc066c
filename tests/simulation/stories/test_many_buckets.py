"""What the background work of a mirror reads must not grow with its buckets."""

from collections import Counter

from rs3gw.common import clock
from tests.simulation.regions.mirror_life.readings import OWNERS, as_owner, read
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS
from tests.simulation.regions.sites import EU, key_of

UNUSED = [f"unused-{number}" for number in range(3)]


def trickle(life, seconds):
    for _ in range(seconds // TICK_SECONDS):
        key = f"k{clock.now_ms()}"
        assert as_owner(life.at("main"), "PUT", "logs", key, body="x").status == 200
        clock.sleep(TICK_SECONDS)
        life.at("main").tick()
        life.at("standby").tick()


def test_writes_to_one_bucket_read_no_row_of_the_others(new_life):
    reads = Counter()

    def count_row(cursor, row):
        if any(isinstance(value, str) and value.startswith("unused-") for value in row):
            reads[" ".join(column[0] for column in cursor.description)] += 1
        return row

    with new_life() as life:
        for name in UNUSED:
            assert life.at("main").s3(key_of(OWNERS["logs"]), "PUT", f"/{name}").status == 200
        life.at("main").database.row_factory = life.at("standby").database.row_factory = count_row
        trickle(life, 120)
        assert reads
        reads.clear()

        trickle(life, 70)

        assert reads == {}
        assert read(life.at("standby")).items == read(life.at("main")).items
        copied = life.at("main").api("GET", f"mirrors/{EU}")["buckets"]["copied"]
        assert copied["count"] == len(["docs", "logs", *UNUSED])
