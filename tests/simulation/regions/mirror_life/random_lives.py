"""Chooses the steps of a life from a seed."""

import random

from tests.simulation.regions.mirror_life.clients import KINDS
from tests.simulation.regions.mirror_life.ledger import EXPIRING

EVENTS = 5
ROLES = ("main", "standby")


def steps_of(seed):
    """Return a few events, between which clients work and a little time may pass."""
    rng = random.Random(seed)
    # With fewer than two ticks, the first copy is still under way.
    steps = [("wait", rng.choice((0, 1, 2, 3)))]
    for _ in range(EVENTS):
        for step in _event(rng):
            steps.append(step)
            steps += [_client_step(rng) for _ in range(rng.choice((0, 1, 1, 2)))]
            steps.append(("wait", rng.choice((0, 1, 1, 2))))
    return [*(step for step in steps if step != ("wait", 0)), ("recover",)]


def _event(rng):
    role = rng.choice(ROLES)
    days = "pass_days", rng.choice((3, 3, 20))
    rebuild = "rebuild", role, rng.choice(("", "end", "backwards"))
    events = (
        [rebuild],
        [rebuild],
        [("back_up", role), ("restore", role)],
        [("back_up", role), *_failover(rng), ("restore", rng.choice(ROLES))],
        [("restore", role), ("back_up", role)],
        _failover(rng),
        _failover(rng),
        [("cut", rng.choice((0, 5, 10, 20)))],
        [("cut",), days, ("mend",)],
        [days],
        [("pause", role, rng.choice(("", "docs", "logs")))],
        [("mend",), ("resume",)],
        [("compare", role), ("prune", "main", "logs"), ("undo", "standby", "logs")],
        [(rng.choice(("add_node", "replace_node")), role)],
        [("lose_body", role, rng.randrange(4), rng.choice(("rot", "vanish")))],
    )
    return rng.choice(events)


def _failover(rng):
    planned = [("fail_over",), ("wait", 2)]
    return rng.choice((planned, planned, [("force_over",)], [("cut",), ("force_over",), ("mend",)]))


def _client_step(rng):
    # The standby takes writes while it has not heard of a forced fail-over.
    role = rng.choices(ROLES, (5, 1))[0]
    bucket = rng.choice(("docs", "logs", "builds"))
    key = rng.choice(("a", "b", f"{EXPIRING}b" if bucket == "logs" else "c"))
    kind = rng.choice([one for one in KINDS if one != "locked" or bucket == "docs"])
    steps = (
        ("put", role, bucket, key, kind),
        ("delete", role, bucket, key),
        ("prune", role, bucket),
        ("tag_bucket", role, bucket),
    )
    return rng.choices(steps, (6, 2, 2, 1))[0]
