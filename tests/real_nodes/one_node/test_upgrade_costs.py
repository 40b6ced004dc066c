"""An upgrade from 0.3.0 does the same work beside few objects and beside many.

If this fails, a migration or a step of the start reads a table that grows with the objects. Add
a new table instead, and let the worker fill it.
"""

import json
import shutil
from collections import Counter

import pytest

from tests.helpers.nodes.old_node import OldNode, add_objects
from tests.helpers.servers import python_path

FEW, MANY = 2000, 40_000


@pytest.fixture(scope="module")
def upgrades(tmp_path_factory):
    node = OldNode(tmp_path_factory.mktemp("upgrade"))
    node.create()
    # Both runs must read the same code.
    node.env |= {"PYTHONPATH": python_path(), "PYTHONDONTWRITEBYTECODE": "1"}
    original = node.save_database()
    found = []
    for count in (FEW, MANY):
        for log in node.database.parent.glob("*.sqlite3-*"):
            log.unlink()
        shutil.copyfile(original, node.database)
        add_objects(node.database, count)
        found.append(json.loads(node.run("-m", "tests.helpers.nodes.counted_upgrade")))
    return found


def test_upgrade_runs_no_statement_over_all_objects(upgrades):
    few, many = (Counter(one["steps"]) for one in upgrades)

    assert few.total() > 0
    assert many.total() - few.total() < MANY / 10, (many - few).most_common(3)


def test_upgrade_neither_counts_nor_copies_a_large_table(upgrades):
    few, many = (one["bytes"] for one in upgrades)

    assert many - few < MANY * 8


def test_upgrade_check_asks_for_no_time_or_room_for_objects(upgrades):
    def demands(report):
        found = [(check["name"], check["found"]) for check in report["checks"]]
        times = [text for name, text in found if name == "migration"]
        return times, dict(found)["disk"].rpartition(", ")[2]

    assert demands(upgrades[1]) == demands(upgrades[0])
