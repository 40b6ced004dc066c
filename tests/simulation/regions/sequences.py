"""Chooses steps at random, with a bias to those that collide, and shortens failing sequences."""

import random

from tests.simulation.regions.sites import ACCOUNTS, NAMES, OTHER
from tests.simulation.regions.team_steps import IAM_CALLS, ROLES
from tests.simulation.regions.world import KEYS

VERSIONING = ("versioned", "versioned", "versioned", "unversioned")
RULE_OPTIONS = ("", "", "renames", "reads through")
PLACES = [(region, name) for region in OTHER for name in NAMES]
POLICIES = ("", "Public", "Public", *(f"Replicate{account}" for account in ACCOUNTS))
# For each step: its weight, and how often it is taken at a rule's destination and not its source.
STEPS = {
    "create": (6, 0.5),
    "delete_bucket": (6, 0.3),
    "put": (12, 0.2),
    "delete": (2, 0.2),
    "delete_version": (3, 0.2),
    "turn_versioning_on": (1, 0.7),
    "intrude": (1, 0.8),
    "set_policy": (5, 0.4),
    "lock": (7, 0.7),
    "keep_history": (3, 0.9),
    "put_replication": (6, 0.2),
    "delete_replication": (1, 0.1),
    "save_rule": (8, 0.2),
    "compare": (2, 0.1),
    "grant": (1, 0),
    "revoke": (1, 0),
    "open": (2, 0.9),
    "close": (1, 0.9),
    "start_import": (3, 0.2),
    "retry_parked": (1, 0),
    "set_link": (5, 0),
    "try_backup": (0.7, 0.2),
    "restore": (0.7, 0.5),
}
_TAKING_AWAY = ("delete_version", "delete_bucket", "save_rule", "save_rule")
# The steps that collide with a step. One of them follows it more often than not.
FOLLOWERS = {
    "create": ("put", "put", "save_rule", "put_replication"),
    "delete_bucket": ("create",),
    "save_rule": ("put",),
    "put_replication": ("put",),
    "lock": _TAKING_AWAY,
    "keep_history": _TAKING_AWAY,
    "open": ("put", "put_replication", "set_policy"),
    "close": ("put", *_TAKING_AWAY),
    "start_import": ("delete_bucket", "put"),
    "set_link": ("put", "delete_bucket", "delete_version", "put_replication"),
}


class Chooser:
    """Chooses steps for a world. Most are about one pair of buckets, which changes at times."""

    def __init__(self, world, rng):
        self._world, self._rng = world, rng
        self._source, self._target = PLACES[0], PLACES[-1]
        self._last = ("",)
        # Its own, so that steps of teams do not change which collisions a seed meets.
        self._team_rng = random.Random(str(rng.getstate()))

    def steps(self, count):
        """Yield steps; the world takes each before the next is chosen."""
        world, rng = self._world, self._rng
        for region in OTHER:
            yield from (("grant", region, one) for one in ACCOUNTS if rng.random() < 0.7)
        for place in rng.sample(PLACES, rng.randint(1, 4)):
            yield "create", place, rng.choice(ACCOUNTS), rng.choice(VERSIONING)
        # Each sequence stresses other steps.
        weights = [weight * rng.choice((0.3, 1, 1, 2)) for weight, _ in STEPS.values()]
        for _ in range(count):
            self._choose_pair()
            step = self._choose_step(weights) if world.buckets else "create"
            self._last = step, *self._arguments(step)
            yield self._last
            yield from self._team_steps()
        yield "set_link", "up"

    def _team_steps(self):
        rng = self._team_rng
        place, chance = rng.choice((self._source, self._source, self._target)), rng.random()
        if chance < 0.15:
            yield "set_role", place, rng.choice(ROLES)
            yield "make_personal_key", place
        elif chance < 0.3:
            yield "call_iam", place, rng.choice(IAM_CALLS)

    def _choose_pair(self):
        rules = self._world.oracle.rules.values()
        pairs = [(rule.source, rule.target) for rule in rules]
        if pairs and ((self._source, self._target) not in pairs or self._rng.random() < 0.1):
            same = [pair for pair in pairs if pair[0] == self._source]
            is_followed = same and (self._source, self._target) not in pairs
            self._source, self._target = self._rng.choice(same if is_followed else pairs)

    def _choose_step(self, weights):
        world, rng = self._world, self._rng
        if not world.oracle.rules and rng.random() < 0.7:
            return rng.choice(("save_rule", "save_rule", "put_replication"))
        if self._last[0] in FOLLOWERS and rng.random() < 0.65:
            return rng.choice(FOLLOWERS[self._last[0]])
        source, target = world.buckets.get(self._source), world.buckets.get(self._target)
        if source and target and source.owner != target.owner and rng.random() < 0.3:
            is_open = world.oracle.must_accept(self._target, target, source.owner)
            return "close" if is_open and rng.random() < 0.4 else "put" if is_open else "open"
        return rng.choices(list(STEPS), weights)[0]

    def _place(self, step):
        buckets, rng = self._world.buckets, self._rng
        among = [place for place in PLACES if (place in buckets) != (step == "create")] or PLACES
        liked = self._target if rng.random() < STEPS[step][1] else self._source
        if (self._last[0], step) in (
            ("delete_bucket", "create"),
            ("start_import", "delete_bucket"),
        ):
            liked = self._last[1]
        return liked if liked in among and rng.random() < 0.9 else rng.choice(among)

    def _arguments(self, step):
        rng, place = self._rng, self._place(step)
        senders = [owner for source, owner in self._world.oracle.rules if source == self._source]
        anybody, sender = rng.choice(ACCOUNTS), rng.choice(senders or ACCOUNTS)
        name = rng.choice([*NAMES, *[self._target[1] if place == self._source else place[1]] * 3])
        if place == self._target and rng.random() < 0.6:
            name = self._source[1]
        prefix = rng.choice(("", "", "a/", "b/"))
        left = rng.choice(("keep", "remove", "remove"))
        is_limited = place[1] == NAMES[0] and rng.random() < 0.4
        is_up = self._world.link == "up"
        return {
            "create": (place, rng.choice((anybody, anybody, sender)), rng.choice(VERSIONING)),
            "put": (place, rng.choice(KEYS)),
            "delete": (place, rng.choice(KEYS)),
            "delete_version": (place, rng.randrange(4)),
            "intrude": (place, sender),
            "set_policy": (place, rng.choice([*POLICIES, *[f"Replicate{sender}"] * 3])),
            "lock": (place, rng.randrange(4), rng.choice(("retention", "hold", "hold", "release"))),
            "keep_history": (place, rng.choice((0, 7, 7, 7))),
            "put_replication": (place, name, prefix, NAMES[0] if is_limited else ""),
            "save_rule": (place, name, prefix, left, rng.choice(RULE_OPTIONS)),
            "grant": (place[0], anybody),
            "revoke": (place[0], sender),
            "open": (place, rng.choice((anybody, sender, sender, sender))),
            "close": (place, sender),
            "set_link": (rng.choice(("cut", "slow")) if is_up else "up",),
        }.get(step, (place,))


def failure_of(new_world, steps):
    """Take steps in a new world; return the message of the first broken invariant, or ""."""
    with new_world() as world:
        try:
            for step in steps:
                world.take(*step)
        except AssertionError as error:
            return str(error)
    return ""


def shortened(new_world, steps, message):
    """Leave out steps as long as the same invariant breaks; return those left and the message."""
    invariant, size = message.partition(":")[0], max(1, len(steps) // 4)
    while True:
        before = len(steps)
        for start in reversed(range(0, before, size)):
            fewer = steps[:start] + steps[start + size :]
            if (found := failure_of(new_world, fewer)).startswith(f"{invariant}:"):
                steps, message = fewer, found
        if size == 1 and len(steps) == before:
            return steps, message
        size = max(1, size // 2)
