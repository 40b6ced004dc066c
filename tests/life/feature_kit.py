"""What a file in `features` declares: steps, episodes, advice and laws."""

import pkgutil
from collections import defaultdict
from collections.abc import Callable
from dataclasses import dataclass
from functools import wraps
from importlib import import_module

STEPS, EPISODES, ADVICE, HOOKS, OPTIONS, CLIENT_STEPS = {}, [], {}, defaultdict(list), [], []


class NotNow(Exception):
    """A step does not apply, and does nothing. So any part of a story is a story."""


def only_if(condition):
    if not condition:
        raise NotNow
    return condition


def must(reply):
    assert reply, f"refused: {reply}"
    return reply


def option(name):
    """Declare a feature that an installation may have on."""
    OPTIONS.append(name)
    return name


def step(function):
    """Declare a line of a story. The names of its machines and sites become those objects."""
    assert STEPS.setdefault(function.__name__, function) is function
    return function


def required_step(function):
    """Declare a step that checks laws. The life fails if a part of it cannot be taken."""

    @wraps(function)
    def take_whole(life):
        try:
            function(life)
        except NotNow as error:
            raise AssertionError(f"unavailable: no node serves in {function.__name__}") from error

    return step(take_whole)


def early_step(function):
    """Declare a step that does little after an accident. Drawn stories take it first."""
    function.comes_early = True
    return step(function)


@dataclass(frozen=True)
class Episode:
    lines: Callable
    fits: Callable
    weight: int


def episode(fits=lambda _: True, *, weight=1, among=EPISODES):
    """Declare a function that draws a few lines, for the installations that it `fits`."""

    def declare(lines):
        among.append(Episode(lines, fits, weight))
        return lines

    return declare


def client_episode(fits=lambda _: True, *, weight=1):
    """The same for what clients do between all other steps."""
    return episode(fits, weight=weight, among=CLIENT_STEPS)


def advice(*finding_ids):
    """Declare what an operator does at a node whose overview has such a finding."""

    def declare(function):
        ADVICE.update(dict.fromkeys(finding_ids, function))
        return function

    return declare


def _hook(moment):
    return lambda function: HOOKS[moment].append(function) or function


# Sets a feature up, once the sites run and have their buckets.
at_start = _hook("start")
# Asserts a law that holds during accidents too.
after_each_step = _hook("step")
# Takes back what a person has ordered for a while. It is repeated until the rest.
after_accidents = _hook("resume")
# Yields what keeps the product from being at rest. It must end by itself, or by advice.
until_rest = _hook("unrest")
# Asserts a law of the product at rest.
at_rest = _hook("rest")
# Lets go of what a feature keeps, before everything is deleted.
at_end = _hook("end")


def load_features():
    package = import_module("tests.life.features")
    for module in pkgutil.iter_modules(package.__path__):
        import_module(f"{package.__name__}.{module.name}")
