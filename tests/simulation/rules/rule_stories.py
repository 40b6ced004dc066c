"""Draws regions and a story from a seed. A step that does not apply does nothing."""

import random
from typing import NamedTuple

from tests.simulation.regions.sites import AP, EU, US
from tests.simulation.rules.rule_model import FORMS

MINIO = "minio"
KEYS = ("a/1", "a/2", "b/1")
TAGS = ("", "red", "red", "blue")
# In the index, in a file, and too large to travel with its change.
SIZES_BYTES = (40, 40, 40, 2000, 600_000)
STEP_COUNT = 60
ROUTES = (
    ((US, EU),),
    ((US, MINIO),),
    ((US, EU), (US, MINIO)),
    ((US, EU), (US, AP)),
    ((US, EU), (EU, AP)),
    ((US, EU), (EU, AP), (US, MINIO)),
)
OPTIONS = {
    "prefix": ("", "", "a/", "b/"),
    "tag": ("", "red"),
    "delete_markers": (True, False),
    "version_deletes": (True, False),
    "expiries": (True, False),
    "on_exit": ("keep", "remove"),
    "form": tuple(FORMS),
}


class Layout(NamedTuple):
    """Clients write in the first region, which has `node_count` nodes."""

    routes: tuple = ROUTES[0]
    has_versions: bool = True
    node_count: int = 1


def story_of(seed):
    rng = random.Random(seed)
    layout = Layout(rng.choice(ROUTES), rng.random() < 0.6, rng.choice((1, 1, 3)))
    return layout, _Author(rng, layout).steps()


class _Author:
    def __init__(self, rng, layout):
        self._rng, self._one, self._layout = rng, rng.choice, layout

    def steps(self):
        """Mix a few episodes at a time, so that edits and outages overlap."""
        rng, steps = self._rng, self._clients(0, 5)
        steps += [self._new_rule(destination) for _, destination in self._layout.routes]
        episodes = {
            lambda: self._clients(2, 4): 4,
            self._outage: 3,
            self._pause: 2,
            self._off_and_on: 3,
            self._edit: 6,
            self._expiry: 3,
            self._second_rule: 1,
            self._made_again: 1,
            self._document: self._layout.has_versions,
            self._repair: 2,
            self._dead_node: 3 * (self._layout.node_count > 1),
        }
        # Each story stresses other episodes.
        weights = [weight * self._one((0.3, 1, 2)) for weight in episodes.values()]
        while len(steps) < STEP_COUNT:
            steps += [*self._clients(1, 3), ("wait", self._one((1, 2, 4)))]
            mixed = [draw() for draw in rng.choices(list(episodes), weights, k=self._one((1, 2)))]
            while mixed := [episode for episode in mixed if episode]:
                steps.append(self._one(mixed).pop(0))
                steps += [("wait", 1)] * (rng.random() < 0.15)
        return [*steps, ("finish",)]

    def _clients(self, least, most):
        return [self._client() for _ in range(self._rng.randint(least, most))]

    def _client(self):
        node, key, version = self._rng.randrange(3), self._one(KEYS), self._one((0, 0, 1, 2))
        put = "put", node, key, self._one(TAGS), self._one(SIZES_BYTES)
        tag = "tag", node, key, version, self._one(TAGS)
        delete = "delete", node, key
        erase = ("erase", node, key, version) if self._layout.has_versions else delete
        return self._one((put, put, put, put, tag, tag, delete, delete, erase))

    def _destination(self):
        return self._one(self._layout.routes)[1]

    def _rule(self):
        return self._destination(), self._rng.randrange(2)

    def _options(self, count):
        return {name: self._one(OPTIONS[name]) for name in self._rng.sample(list(OPTIONS), count)}

    def _new_rule(self, destination):
        options = self._options(self._one((0, 2, 4, 7)))
        if self._rng.random() < 0.1:
            options["copies_existing"] = False
        return "add_rule", destination, options

    def _meanwhile(self):
        later = self._one(([], [("wait", 1)], [("wait", 2)], [("pass_days", 2)]))
        return [*self._clients(1, 4), *later]

    def _outage(self):
        destination = self._destination()
        return [("cut", destination), *self._meanwhile(), ("mend", destination)]

    def _pause(self):
        rule = self._rule()
        return [("pause", *rule), *self._meanwhile(), ("resume", rule[0])]

    def _off_and_on(self):
        rule = self._rule()
        is_chained = (EU, rule[0]) in self._layout.routes
        switch = self._one(("is_enabled", "forwards")) if is_chained else "is_enabled"
        off, on = (("edit", *rule, {switch: value}) for value in (False, True))
        return [off, *self._meanwhile(), on]

    def _edit(self):
        options = self._options(self._one((1, 1, 2)))
        if options.keys() & {"prefix", "tag"}:
            options["left"] = self._one(("keep", "remove"))
        if "form" in options and self._rng.random() < 0.3:
            options["existing_copies"] = "keep"
        if self._rng.random() < 0.1:
            options["earlier_deletes"] = True
        return [("edit", *self._rule(), options), *self._clients(0, 2)]

    def _expiry(self):
        destination = self._destination()
        hold, release = self._one(
            (
                (("cut", destination), ("mend", destination)),
                (("pause", destination, 0), ("resume", destination)),
                (("wait", 1), ("pass_days", 2)),
            )
        )
        expire = "expire", self._one(("", "a/"))
        return [expire, hold, *self._clients(1, 3), ("pass_days", 2), release]

    def _second_rule(self):
        destination = self._destination()
        end = self._one((("wait", 2), ("delete_rule", destination, self._rng.randrange(2))))
        return [self._new_rule(destination), *self._meanwhile(), end]

    def _made_again(self):
        rule = self._rule()
        return [("delete_rule", *rule), *self._meanwhile(), self._new_rule(rule[0])]

    def _document(self):
        return [("put_replication", self._one(OPTIONS["prefix"]), self._one((True, False)))]

    def _repair(self):
        rule = self._rule()
        again = "copy_again", rule[0], self._one(KEYS)
        return [self._one((("compare", rule[0]), ("copy_all_again", *rule), again)), ("wait", 2)]

    def _dead_node(self):
        destination, node = self._destination(), self._rng.randrange(3)
        death = [("cut", destination), *self._clients(2, 4), ("kill", node), ("mend", destination)]
        return [*death, ("wait", 6), *self._one(([], [*self._meanwhile(), ("revive",)]))]
