"""Draws an installation and its story from a seed."""

import random

from tests.life.feature_kit import CLIENT_STEPS, EPISODES, OPTIONS, STEPS
from tests.life.features import growing
from tests.life.features.upgrades import upgrade_lines
from tests.life.features.ways_in import LONE_WAYS
from tests.life.story import Installation, Story

DISK_SIZES_MIB = (32, 64, 64, 128)


class Lot:
    """What an episode draws from."""

    def __init__(self, seed, installation):
        self.rng, self.installation = random.Random(seed), installation

    def one(self, *choices):
        return self.rng.choice(choices)

    def number(self, most=99):
        return self.rng.randint(1, most)

    def site(self):
        return self.one("east", *self.installation.sites)

    def node(self, site=""):
        site = site or self.site()
        return f"{site}-{self.number(len(self.installation.nodes(site)))}"

    def disks(self, count):
        return "+".join(str(self.one(*DISK_SIZES_MIB)) for _ in range(count)) or "none"

    def pause(self):
        return f"wait {self.one(1, 2, 5)}"

    def lines(self, episodes):
        fitting = [one for one in episodes if one.fits(self.installation)]
        [chosen] = self.rng.choices(fitting, [one.weight for one in fitting])
        return chosen.lines(self)

    def client_lines(self, count):
        return [line for _ in range(count) for line in self.lines(CLIENT_STEPS)]


def installation_of(seed):
    lot = Lot(f"installation {seed}", None)
    way = Lot(f"way {seed}", None).one(*["setup"] * 6, "cluster", "cluster", *LONE_WAYS)
    count = lot.one(*[1] * 7, 2, 2, 2, 3, 3, 3, 3, 4, 5)
    disks = (0, 2, 3, 4, 4, 5, 6) if count == 1 else lot.one((0,), (1,), (2,), (2,), (0, 1, 2, 3))
    link = lot.one(*["none"] * (2 + count), "mirror", "mirror", "rules")
    west = [lot.disks(lot.one(0, 2, 4)) for _ in range(lot.one(1, 1, 1, 2))]
    return Installation(
        east=",".join(lot.disks(lot.one(*disks)) for _ in range(count)),
        west="none" if link == "none" else ",".join(west),
        link=link,
        mode=lot.one("async", "async", "quorum", "quorum", "sync"),
        protection=lot.one(0, 0, 0, 1, 2, 2),
        database=lot.one("inside", "inside" if way == "drives" else "apart"),
        features=",".join(name for name in sorted(OPTIONS) if lot.one(True, False)),
        # These drives are too small to have both the index and the room that an upgrade asks for.
        release=lot.one(*["this"] * 5, "this" if way == "drives" else "last"),
        way=way,
        joins="token" if way == "setup" else lot.one("secret", "secret", "token"),
        chance=seed,
    )


def story_of(seed, acts):
    lot = Lot(f"story {seed}", installation_of(seed))
    first_lot, lines = lot, []
    if lot.installation.way in LONE_WAYS:
        first_lot = Lot(f"lone story {seed}", growing.first_node_of(lot.installation))
        lines += growing.lines_before_growth(first_lot)
        if acts > 1 and lot.one(True, False):
            lines += _acts(first_lot, 1)
            acts -= 1
        lines += growing.growth_lines(lot)
    lines += _acts(lot, acts)
    lines += lot.one([], ["delete_everything"])
    upgrade = upgrade_lines(first_lot) if lot.installation.release == "last" else ()
    return Story(first_lot.installation, (*upgrade, *lines))


def _acts(lot, count):
    return [line for _ in range(count) for line in (*_act(lot), "recover")]


def _act(lot):
    """Yield a few episodes at once, with clients at work. Steps may be cut or repeated."""
    episodes = [lot.lines(EPISODES) for _ in range(lot.one(2, 2, 3, 4))]
    yield from lot.client_lines(2)
    while episodes := [lines for lines in episodes if lines]:
        early = [one for one in episodes if hasattr(STEPS[one[0].split()[0]], "comes_early")]
        line = lot.one(*early or episodes).pop(0)
        if not early and lot.rng.random() < 0.1:
            yield f"lose_power_soon {lot.node()} {lot.number(30)}"
        if lot.rng.random() < 0.15:
            yield f"start_client {lot.number()}"
        yield from [line] * (2 if line != "recover" and lot.rng.random() < 0.1 else 1)
        yield from lot.client_lines(lot.one(0, 1, 1, 2))
