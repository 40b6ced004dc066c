"""What mirrored nodes ask their databases in a minute with a write in every round of tasks."""

from collections import Counter

from django.db import connection
from django.db.models.sql.compiler import SQLCompiler

from rs3gw.common import clock
from tests.simulation.regions.mirror_life.readings import as_owner, read
from tests.simulation.regions.mirror_life.scheduled_nodes import TICK_SECONDS
from tests.simulation.regions.sites import EU, US

QUERIES_MAX = 8000
# A query whose SQL Django writes anew costs several times as much as a prepared one.
UNPREPARED_MAX = 1800


def trickle_for_a_minute(life):
    for _ in range(60 // TICK_SECONDS):
        assert (
            as_owner(life.at("main"), "PUT", "logs", f"k{clock.now_ms()}", body="x").status == 200
        )
        clock.sleep(TICK_SECONDS)
        for node in (*life.nodes[US], *life.nodes[EU]):
            node.tick()


def test_a_trickle_of_writes_needs_few_queries_and_most_are_prepared(new_life, monkeypatch):
    counts = Counter()
    execute_sql = SQLCompiler.execute_sql

    def count_query(execute, *arguments):
        counts["all"] += 1
        return execute(*arguments)

    def count_unprepared(*arguments, **options):
        counts["unprepared"] += 1
        return execute_sql(*arguments, **options)

    with new_life() as life:
        life.add_node("main")
        monkeypatch.setattr(SQLCompiler, "execute_sql", count_unprepared)
        with connection.execute_wrapper(count_query):
            trickle_for_a_minute(life)

        assert read(life.at("standby")).items == read(life.at("main")).items
    assert counts["all"] <= QUERIES_MAX, counts
    assert counts["unprepared"] <= UNPREPARED_MAX, counts
