"""Chooses peers for indirect probes, and the penalty of a flapping peer."""

import random
from collections.abc import Sequence
from datetime import datetime, timedelta

from cluster.core.node import Liveness, NodeInfo

HELPERS = 2
FLAP_WINDOW = timedelta(minutes=10)
FLAP_PENALTY = timedelta(seconds=15)
FLAP_PENALTY_MAX = timedelta(minutes=5)


def choose_indirect_probers(
    peers: Sequence[NodeInfo], silent: str, rng: random.Random
) -> list[NodeInfo]:
    alive = [p for p in peers if p.node_id != silent and p.liveness == Liveness.ALIVE]
    return rng.sample(alive, min(HELPERS, len(alive)))


def recent_failures(failures: Sequence[datetime], now: datetime) -> list[datetime]:
    return [at for at in failures if now - FLAP_WINDOW < at <= now]


def flap_penalty_end(failures: Sequence[datetime], now: datetime, *, limit: int) -> datetime | None:
    """Return until when a flapping peer stays unused although it responds again.

    The time doubles with each failure from the `limit`-th on within `FLAP_WINDOW`. Below that there
    is none, so a restart costs a node nothing. A limit of 0 disables it.
    """
    excess = len(recent_failures(failures, now)) - limit
    if limit <= 0 or excess < 0:
        return None
    doublings = 1 << min(excess, 16)
    return now + min(FLAP_PENALTY * doublings, FLAP_PENALTY_MAX)
