"""Chooses the steps of a life with backups from a seed."""

import random

from tests.simulation.regions.backup_life.backup_steps import KEY_NAMES

EVENTS = 7
BUCKETS = ("docs", "logs")


def steps_of(seed):
    rng, steps = random.Random(seed), []
    for _ in range(EVENTS):
        steps += [_client_step(rng) for _ in range(rng.randrange(3))]
        steps += [*_event(rng), rng.choice([("back_up",), ("pass_days", 31)])]
    return [*steps, ("end",)]


def _event(rng):
    number, bucket, key = rng.randrange(100), rng.choice(BUCKETS), rng.choice(KEY_NAMES)
    plan = "change_plan", rng.choice((1, 2, 3)), rng.choice((0, 3, 12))
    suffix = rng.choice((".pack", ".pack", ".pack", ".rs3gw-region"))
    damage = "damage", suffix, number, rng.choice(("rot", "shrink", "vanish"))
    objects = "restore_objects", number, bucket
    events = (
        [plan],
        [("replace_backup_key",)],
        [("start_with_wrong_clock", rng.choice((730, 730, 90, -400)))],
        [("fill_destination",), ("back_up",), plan, ("back_up",), ("raise_quota",)],
        [damage, ("restore_all",)],
        [damage, objects],
        [("restore_region", number)],
        [("restore_region", number), ("take_over",)],
        [("rehearse", number)],
        [("forget_the_flag", number), *[("back_up",), ("back_up_spare",)] * 2],
        [("fail_over",)],
        [("change_key", bucket, key, rng.choice(("disable", "enable", "rotate"))), objects],
        [("put", bucket, "b", "new"), ("erase_key", bucket, "old"), objects],
    )
    return rng.choice(events)


def _client_step(rng):
    where = rng.choice(BUCKETS), rng.choice("abc")
    return rng.choice([("delete", *where), *(("put", *where, key) for key in ("", *KEY_NAMES))])
