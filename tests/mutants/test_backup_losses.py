"""The model of backups finds three ways to erase the last way back."""

import pytest

from rs3gw.backup_status import other_instances
from rs3gw.backup_status.core import retention
from rs3gw.common import clock
from rs3gw.kms import version_checks
from tests.simulation.regions.backup_life.random_steps import steps_of
from tests.simulation.regions.sequences import failure_of

SEEDS_MAX = 40


def expired_by_age(made_at, rule, *, newest, now, spared, real=retention.expired):
    oldest = clock.now() - rule.periods[-1] * 31 * 86_400
    older = sorted((name for name in made_at if name <= newest), reverse=True)[rule.keep :]
    too_old = [name for name in older if made_at[name] < oldest and name not in spared]
    return [*too_old, *real(made_at, rule, newest=newest, now=now, spared=spared)]


# What is replaced, a step that a life needs to show it, and the word of the broken check.
MUTANTS = {
    "a restored spare takes the original's backups for its own": (
        (other_instances, "own_line", str),
        ("forget_the_flag",),
        "taken",
    ),
    "monthly backups expire by the clock": (
        (retention, "expired", expired_by_age),
        ("start_with_wrong_clock", 730),
        "released",
    ),
    "a key is erased whatever protects its versions": (
        (version_checks, "first_refusal", lambda *_, **__: ""),
        ("erase_key", "docs"),
        "erased",
    ),
}


@pytest.mark.timeout(1800)
@pytest.mark.parametrize("name", MUTANTS)
def test_model_finds_the_loss(new_backups, monkeypatch, name):
    replaced, needed, word = MUTANTS[name]
    monkeypatch.setattr(*replaced)
    lives = [
        steps
        for steps in map(steps_of, range(SEEDS_MAX))
        if any(step[: len(needed)] == needed for step in steps)
    ]
    failures = (failure_of(new_backups, steps) for steps in lives)
    assert next(filter(None, failures), "").startswith(f"{word}:")
