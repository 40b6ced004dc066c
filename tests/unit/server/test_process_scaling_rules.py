"""When web processes start and end, and which connections move."""

from collections import Counter

import pytest

from rs3gw.server.connection_handover import plan_moves
from rs3gw.server.process_load import ProcessLoad, Sample
from rs3gw.server.process_pool import REGROWTH_SECONDS, ProcessPool


def pool_of(count_min, count_max):
    pool = ProcessPool()
    pool.configure(count_min=count_min, count_max=count_max, numbers=2 * count_max + 1)
    return pool


def load_after(seconds, *, share, **fields):
    load = ProcessLoad(Sample(at=0.0, processor_seconds=0.0))
    for step in range(1, seconds * 8 + 1):
        load.add(Sample(at=step / 8, processor_seconds=share * step / 8, **fields))
    return load


def test_pool_grows_only_to_its_maximum():
    pool = pool_of(1, 3)
    for _ in range(5):
        pool.add_process(is_node_ready=True)
    assert sorted(pool.wanted) == [0, 1, 2]


def test_last_process_may_not_end_although_all_ask_at_once():
    pool = pool_of(1, 3)
    pool.add_process(is_node_ready=True)
    pool.add_process(is_node_ready=True)
    assert [pool.request_end(number, [0, 1, 2]) for number in range(3)] == [True, True, False]


def test_grown_process_ends_only_when_its_replacement_accepts_connections():
    pool = pool_of(1, 1)
    pool.add_replacement(0.0, is_node_ready=True)
    pool.add_replacement(0.5, is_node_ready=True)
    assert sorted(pool.wanted) == [0, 1]
    assert not pool.request_end(0, [0])
    assert pool.request_end(0, [0, 1])


def test_new_process_gets_the_core_but_not_the_number_of_one_that_is_still_ending():
    pool = pool_of(1, 2)
    pool.add_process(is_node_ready=True)
    pool.request_end(0, [0, 1])
    pool.add_process(is_node_ready=True)
    assert pool.wanted == {1: 1, 2: 0}


def test_replacements_get_rarer_while_the_process_keeps_growing_again():
    pool = pool_of(1, 2)
    assert pool.replacement_delay_factor(0.0) == 1
    pool.add_replacement(15.0, is_node_ready=True)
    assert [pool.replacement_delay_factor(60.0) for _ in range(2)] == [2, 4]
    assert pool.replacement_delay_factor(16.0 + REGROWTH_SECONDS) == 1


@pytest.mark.parametrize(
    ("share", "connections", "is_overloaded"),
    [(0.9, 2, True), (0.15, 16, True), (0.15, 2, False), (0.9, 1, False), (0.05, 16, False)],
)
def test_overload_needs_processor_time_and_several_connections(share, connections, is_overloaded):
    assert load_after(1, share=share, active_connections=connections).is_overloaded is is_overloaded


def test_many_slow_requests_are_overload_without_processor_time():
    assert load_after(1, share=0.0, is_crowded=True).is_overloaded


def test_requests_that_wait_are_work():
    assert load_after(5, share=0.01, active_connections=4).worked_at == 5.0


def test_heartbeats_are_no_work():
    load = load_after(5, share=0.02, active_connections=2)
    assert (load.worked_at, load.used_at) == (0.0, 0.0)


def test_moves_spread_connections_evenly():
    assert Counter(plan_moves(0, {0: 16, 1: 0, 2: 0, 3: 0})) == {1: 4, 2: 4, 3: 4}
    assert plan_moves(0, {0: 8, 1: 7}) == []
