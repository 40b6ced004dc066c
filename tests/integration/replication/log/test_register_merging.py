"""The tables of registers merge like the pure function, also when a node has missed a write."""

from itertools import permutations

import pytest

from replication.log import register_store
from replication.log.receiving import copy_on_join
from replication.models.register import Register
from replication.repair.anti_entropy.index_queries import control_state_checksum
from rs3gw.s3.accounts.account_registers import GROUPS
from tests.property.replication.register_histories import merged, writes_in

ALL_TIMES = 2**63 - 1
STORIES = ["0 disable, 1 put", "0 delete, 1 put", "0 delete, 0 create, 1 attach"]


def stored():
    last = GROUPS.last_write("editors")
    return last.json, last.stamp


def store_only(writes):
    Register.objects.filter(scope=GROUPS.scope).delete()
    for value, stamp in writes:
        register_store.write(GROUPS.scope, "editors", value, stamp=stamp, author="")


@pytest.mark.parametrize("story", STORIES)
def test_any_order_of_arrival_gives_the_same_value(db, story):
    first, *others = writes = writes_in(story)
    for order in permutations(others):
        store_only([first, *order])
        assert stored() == merged(writes)


@pytest.mark.parametrize("story", STORIES)
def test_comparison_finds_and_repairs_a_missed_write_before_the_last_one(db, story):
    writes = writes_in(story)
    store_only(writes)
    snapshot, checksum = copy_on_join.control_snapshot(), control_state_checksum(ALL_TIMES)
    store_only([writes[0], writes[-1]])
    assert control_state_checksum(ALL_TIMES) != checksum

    copy_on_join.merge_control_snapshot(snapshot)

    assert stored() == merged(writes)
    assert control_state_checksum(ALL_TIMES) == checksum
