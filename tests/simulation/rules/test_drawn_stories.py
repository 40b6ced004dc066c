"""Whatever clients, editors and outages do, destinations and statuses agree with the model."""

import logging
import os
import secrets
from collections import Counter
from functools import partial
from itertools import count, takewhile
from time import monotonic

import pytest

from tests.simulation.regions.sequences import failure_of, shortened
from tests.simulation.rules.rule_stories import KEYS, story_of

# Three nodes with a dead one and MinIO; a chain; a bucket without versions with two destinations.
SEEDS = (4, 5, 7)
NAMED_SEED, MINUTES = os.environ.get("SEED"), float(os.environ.get("MINUTES") or 0)
CLAIMS = {"header", "rule", "sync", "trace", "expiries", "jobs"}


def chosen_seeds():
    if NAMED_SEED:
        return [int(NAMED_SEED)]
    deadline, new_seeds = monotonic() + 60 * MINUTES, count(secrets.randbelow(10**9))
    return takewhile(lambda _: monotonic() < deadline, new_seeds) if MINUTES else SEEDS


def concerning(steps, message):
    """Return the steps without those about keys that a failure's message does not name."""
    named = {key for key in KEYS if key in message}
    others = [key for key in KEYS if named and key not in named]
    return [step for step in steps if not any(key in step for key in others)]


def shortest(new_world, steps, message):
    fewer = concerning(steps, message)
    is_same = failure_of(new_world, fewer).partition(":")[0] == message.partition(":")[0]
    return shortened(new_world, fewer if is_same else steps, message)


def report(seed, layout, steps, message):
    lines = [f"{step}," for step in concerning(steps, message)]
    return "\n".join([f"Seed {seed}: {message}", str(layout), *lines])


@pytest.mark.timeout(3600 + 60 * MINUTES)
def test_copies_and_statuses_agree_with_the_model(new_rule_world, caplog):
    caplog.set_level(logging.ERROR)
    claims, failures = Counter(), []
    for seed in chosen_seeds():
        (layout, story), steps, message = story_of(seed), [], ""
        with new_rule_world(layout) as world:
            try:
                for step in story:
                    steps.append(step)
                    world.take(*step)
            except AssertionError as error:
                message = str(error)
            claims += world.claims
        print(f"Seed {seed}: {message or 'passed'}", flush=True)  # noqa: T201  (runs are long)
        if message and NAMED_SEED:
            steps, message = shortest(partial(new_rule_world, layout), steps, message)
        if message:
            failures.append(report(seed, layout, steps, message))
    if failures:
        pytest.fail("\n\n".join(failures), pytrace=False)
    # A status whose wording has changed would otherwise never be tested again.
    assert NAMED_SEED or MINUTES or claims.keys() == CLAIMS
