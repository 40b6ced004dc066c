"""Short stories in which rules once broke a law pass, and fail with their fault put back."""

from functools import partial

import pytest

from tests.simulation.regions.sequences import failure_of
from tests.simulation.regions.sites import AP, EU, US
from tests.simulation.rules import rule_mutants
from tests.simulation.rules.rule_stories import Layout

PLAIN = Layout(has_versions=False)
PUT = "put", 0, "a/1", "", 2000
# For each mutant: the law that it breaks, and its story.
STORIES = {
    "expiry_takes_unsent_objects": (
        "nowhere",
        [("add_rule", EU, {}), ("pause", EU, 0), ("expire", ""), PUT, ("pass_days", 2)],
    ),
    "edit_replays_skipped_deletes": (
        "removed",
        [
            *(("add_rule", EU, {}), PUT, ("wait", 1)),
            *(("edit", EU, 0, {"is_enabled": False}), ("delete", 0, "a/1")),
            *(("edit", EU, 0, {"is_enabled": True}), ("wait", 2)),
        ],
    ),
    "transform_misses_existing_copies": (
        "header too good",
        [
            *(("add_rule", EU, {}), PUT, ("wait", 1)),
            *(("edit", EU, 0, {"form": "anonymous"}), ("wait", 3)),
        ],
    ),
    "header_overlooks_new_tags": (
        "header too good",
        [
            *(("add_rule", EU, {"tag": "red"}), PUT, ("wait", 2)),
            *(("cut", EU), ("tag", 0, "a/1", 0, "red"), ("wait", 1)),
        ],
    ),
}


@pytest.mark.parametrize("mutant", STORIES)
def test_story_passes_and_finds_its_mutant(new_rule_world, mutant):
    (law, steps), new_world = STORIES[mutant], partial(new_rule_world, PLAIN)
    assert failure_of(new_world, steps) == ""
    with pytest.MonkeyPatch.context() as patch:
        getattr(rule_mutants, mutant)(patch)
        assert failure_of(new_world, steps).startswith(f"{law}:")


def test_trace_does_not_take_a_removed_copy_for_the_object(new_rule_world):
    steps = [
        ("add_rule", EU, {"tag": "red", "on_exit": "remove"}),
        *(("put", 0, "a/1", "red", 40), ("wait", 2), ("tag", 0, "a/1", 0, ""), ("wait", 2)),
        ("edit", EU, 0, {"tag": ""}),
        # Each step asks for other statuses.
        *[("mend", EU)] * 2,
    ]
    assert failure_of(partial(new_rule_world, Layout()), steps) == ""


@pytest.mark.parametrize("is_forwarded_by_job", [False, True])
def test_object_that_replaces_its_removal_is_forwarded(new_rule_world, is_forwarded_by_job):
    removal = [("add_rule", EU, {"tag": "red", "on_exit": "remove"}), PUT, PUT, ("wait", 2)]
    forwarding = [("add_rule", AP, {}), ("wait", 2)]
    steps = removal + forwarding if is_forwarded_by_job else forwarding + removal
    steps += [("edit", EU, 0, {"tag": ""}), ("wait", 4)]
    layout = Layout(routes=((US, EU), (EU, AP)))
    assert failure_of(partial(new_rule_world, layout), steps) == ""


def test_new_form_is_forwarded_by_a_rule_that_was_off_meanwhile(new_rule_world):
    steps = [
        *(PUT, ("add_rule", EU, {}), ("add_rule", AP, {}), ("wait", 4)),
        *(("edit", AP, 0, {"is_enabled": False}), ("edit", EU, 0, {"form": "anonymous"})),
        *(("pass_days", 2), ("edit", AP, 0, {"is_enabled": True}), ("wait", 3)),
    ]
    assert failure_of(partial(new_rule_world, Layout(routes=((US, EU), (EU, AP)))), steps) == ""
