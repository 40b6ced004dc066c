"""Whatever teams, people and admins do at two sites, the rule of `team_rule` holds."""

import random

import pytest

from tests.simulation.regions.mirror_life.team_life import (
    APP,
    CUT,
    FAIL_OVER,
    MEET,
    SAM,
    WITH_PASSWORD,
)
from tests.simulation.regions.sequences import failure_of, shortened
from tests.simulation.seeds import seeds_or

SEEDS = (0,)
ROUNDS = 4 if seeds_or(()) else 2


def random_step(rng, name):
    team, is_closed = rng.choice(("blue", "blue", "red")), rng.random() < 0.5
    steps = [("change_key", name, rng.choice(("disable", "delete", "extend")))]
    if name == APP:
        steps += [
            *[("make_app_key",), ("attach", "Attach"), ("attach", "Detach"), ("tag_app",)],
            *[("revive_app_keys",), ("lift_public_block", team), ("rename_team", team)],
            *[("block_public", team, is_closed), ("disable_team", "red", is_closed)],
        ]
    else:
        steps += [("make_token", name), ("delete_folder", name), ("block", name, False)]
        steps += [("disable_member", name, team)]
        role = rng.choice(("", "", "reader", "writer", "owner"))
        steps += 2 * [("make_key", name, team), ("block", name, is_closed)]
        steps += 3 * [("set_role", name, team, role)]
    if name in WITH_PASSWORD:
        steps += [("change_password", name), ("reset_password", name), ("make_token", name)]
    step, *arguments = rng.choice(steps)
    return step, rng.choice(("main", "standby")), *arguments


def random_steps(rng):
    """Each round is about one holder, so that the steps of the two sites collide."""
    for name in rng.choices((*WITH_PASSWORD, SAM, APP), k=ROUNDS):
        yield from (random_step(rng, name) for _ in range(3))
        yield from rng.choice(([CUT], [CUT, FAIL_OVER], [CUT, FAIL_OVER], [FAIL_OVER]))
        yield from (random_step(rng, name) for _ in range(8))
        yield from rng.choice(([MEET], [MEET], [MEET], [("pass_days",), MEET]))


@pytest.mark.timeout(900)
@pytest.mark.parametrize("seed", seeds_or(SEEDS))
def test_random_steps_let_nobody_in(new_teams, seed):
    steps = list(random_steps(random.Random(seed)))
    if message := failure_of(new_teams, steps):
        if len(seeds_or(())) == 1:
            steps, message = shortened(new_teams, steps, message)
        pytest.fail("\n".join([message, *map(str, steps)]), pytrace=False)
