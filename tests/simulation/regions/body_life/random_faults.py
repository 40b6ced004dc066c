"""Chooses the steps of a region's life from a seed."""

import random

EVENTS = 3


def steps_of(seed):
    """Return a few events, between whose steps clients work and a little time may pass."""
    rng, steps = random.Random(seed), []
    for event in rng.sample(_events(rng), EVENTS):
        for step in event:
            steps += [step, *(_client_step(rng) for _ in range(rng.randrange(3)))]
            steps += [("wait",)] * rng.choice((0, 1, 1, 2))
    return [*steps, ("recover",)]


def _events(rng):
    def node():
        return rng.randint(1, 5)

    def crashes():
        return [("crash", node(), rng.randrange(7)) for _ in range(3)]

    def damage():
        return [("damage", node(), rng.randrange(9), how) for how in ("rot", "vanish")]

    def little_room():
        return "set_room", node(), rng.choice(("tight", "full"))

    return [
        [("join",), *crashes()],
        [*damage(), ("join",)],
        [("join",), *damage(), ("leave", node())],
        [("join",), ("leave", node()), *crashes()],
        [("empty", node()), *crashes()],
        [("copy_database", node()), ("join",), ("roll_back_database",)],
        [("stop", node()), ("put", node(), 3), ("lose_reports",), ("start_stopped",)],
        [("stop", node()), ("give_up",), ("lose_reports",), ("start_stopped",)],
        [little_room(), ("stop", node()), ("give_up",), ("start_stopped",)],
        [("pull_disk",), *crashes(), ("await_copies",), ("return_disk",)],
        [("drain_disk",), *crashes()],
        [little_room(), ("put", node(), 4)],
    ]


def _client_step(rng):
    node = rng.randint(1, 5)
    steps = ("put", node, 2), ("delete", node, rng.randrange(99)), ("upload", node)
    return rng.choices([*steps, ("complete", node)], (3, 2, 2, 1))[0]
