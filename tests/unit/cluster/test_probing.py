"""Choice of members for indirect probes, and hold-down of flapping nodes."""

import random
from datetime import UTC, datetime, timedelta

from cluster.core.node import Liveness
from cluster.core.probe_helpers import (
    FLAP_PENALTY,
    FLAP_PENALTY_MAX,
    FLAP_WINDOW,
    choose_indirect_probers,
    flap_penalty_end,
)
from tests.unit.cluster.nodes import info

NOW = datetime(2026, 1, 1, tzinfo=UTC)


def test_indirect_probe_uses_two_other_live_members():
    peers = [info(f"n{i}") for i in range(5)] + [info("gone", liveness=Liveness.FAILED)]
    for seed in range(20):
        chosen = [p.node_id for p in choose_indirect_probers(peers, "n0", random.Random(seed))]
        assert len(set(chosen)) == 2
        assert not {"n0", "gone"} & set(chosen)
    assert choose_indirect_probers([info("n0")], "n0", random.Random(1)) == []


def test_hold_down_starts_at_failure_limit_and_doubles():
    def hold(count, limit=3):
        failures = [NOW - timedelta(seconds=i) for i in range(count)]
        until = flap_penalty_end(failures, NOW, limit=limit)
        return None if until is None else until - NOW

    assert hold(2) is None
    assert [hold(3), hold(4), hold(5)] == [FLAP_PENALTY, 2 * FLAP_PENALTY, 4 * FLAP_PENALTY]
    assert hold(30) == FLAP_PENALTY_MAX
    assert hold(30, limit=0) is None


def test_failures_outside_flap_window_cause_no_hold_down():
    failures = [NOW - FLAP_WINDOW, NOW - FLAP_WINDOW - timedelta(hours=1), NOW]
    assert flap_penalty_end(failures, NOW, limit=2) is None
