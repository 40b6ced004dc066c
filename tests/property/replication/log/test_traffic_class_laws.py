"""A shared limit is never exceeded, wastes nothing, and starves nobody."""

import heapq

from hypothesis import given, settings
from hypothesis import strategies as st

from replication.log.core.bandwidth_shares import (
    BURST_SECONDS,
    WEIGHTS,
    ActiveLimit,
    LimitState,
    Traffic,
    refill,
    reserve_bytes,
    wait_seconds,
)

SIZE_MAX = 4_000
rates = st.integers(100, 5_000)
classes = st.sampled_from(list(Traffic))
# Transfers: a class, whether the own limit of a rule lies above them, sizes of chunks, a start.
transfers = st.lists(
    st.tuples(
        classes,
        st.booleans(),
        st.lists(st.integers(1, SIZE_MAX), min_size=1, max_size=6),
        st.floats(0, 20),
    ),
    min_size=1,
    max_size=4,
)


def run(transfers, link_rate, rule_rate):
    """Let transfers take and wait as a node does; return (time, size, class, bounds) of chunks."""
    link, rule = ActiveLimit("link", link_rate), ActiveLimit("rule", rule_rate)
    levels, sent = {}, []
    queue = [(start, i, None) for i, (_, _, _, start) in enumerate(transfers)]
    left = [list(sizes) for _, _, sizes, _ in transfers]
    heapq.heapify(queue)
    while queue:
        now, i, held = heapq.heappop(queue)
        traffic, has_rule, _, _ = transfers[i]
        bounds = (link, rule) if has_rule else (link,)
        if held is None:
            if not left[i]:
                continue
            size = left[i].pop(0)
            levels, tickets = reserve_bytes(levels, bounds, traffic, size, now=now)
            held = size, tickets
        wait = wait_seconds(levels, bounds, traffic, held[1], now=now)
        if wait:
            heapq.heappush(queue, (now + max(wait, 1e-3), i, held))
            continue
        sent.append((now, held[0], traffic, has_rule))
        heapq.heappush(queue, (now, i, None))
    return sent


@settings(deadline=None)
@given(transfers, rates, rates)
def test_traffic_never_exceeds_rate_plus_burst_and_chunks_in_flight(
    transfers, link_rate, rule_rate
):
    sent = run(transfers, link_rate, rule_rate)
    for rate, chunks in (
        (link_rate, sent),
        (rule_rate, [chunk for chunk in sent if chunk[3]]),
    ):
        for first in range(len(chunks)):
            total = 0
            for now, size, *_ in chunks[first:]:
                total += size
                # What was paid before the window may go in it: a chunk of each transfer at most.
                allowed = rate * (now - chunks[first][0] + BURST_SECONDS) + SIZE_MAX * len(
                    transfers
                )
                assert total <= allowed + len(chunks)


@settings(deadline=None)
@given(transfers, rates)
def test_transfers_use_the_full_bandwidth_limit(transfers, rate):
    sent = run([(c, False, sizes, 0.0) for c, _, sizes, _ in transfers], rate, rate)
    total = sum(size for _, _, sizes, _ in transfers for size in sizes)
    assert sum(size for _, size, *_ in sent) == total
    ended = max(now for now, *_ in sent)
    # Nothing is wasted, and from an empty start nothing comes early.
    assert total / rate - 0.01 <= ended <= total / rate * 1.001 + 0.1


@given(st.sets(classes, min_size=1), rates, st.floats(0.1, 100))
def test_every_waiting_traffic_class_gets_its_weighted_share(owing, rate, seconds):
    levels = {}
    for traffic in owing:
        levels, _ = reserve_bytes(levels, [ActiveLimit("link", rate)], traffic, 1e9, now=0.0)
    after = refill(levels["link"], rate, seconds)
    weights = sum(WEIGHTS[traffic] for traffic in owing)
    for traffic in owing:
        least = rate * seconds * WEIGHTS[traffic] / weights
        assert after.account(traffic).paid >= least * 0.999


@given(rates, st.floats(-1e6, 1e6), st.floats(-1e6, 1e6))
def test_clock_jump_neither_stalls_traffic_nor_lifts_limit(rate, before, after):
    level = refill(LimitState(updated_at=before), rate, after)
    assert 0 <= level.saved_bytes <= rate * BURST_SECONDS
    later = max(after, level.updated_at) + 10
    assert refill(level, rate, later).saved_bytes == rate * BURST_SECONDS


def test_small_change_overtakes_waiting_large_body():
    bounds = [ActiveLimit("link", 1_000.0)]
    levels, _ = reserve_bytes({}, bounds, Traffic.BULK, 1e9, now=0.0)
    levels, tickets = reserve_bytes(levels, bounds, Traffic.CHANGES, 100, now=0.0)
    assert wait_seconds(levels, bounds, Traffic.CHANGES, tickets, now=0.0) < 0.11
    assert wait_seconds(levels, bounds, Traffic.CHANGES, tickets, now=0.11) == 0.0
