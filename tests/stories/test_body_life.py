"""Faults of a region with two copies that random lives seldom combine."""

import pytest

from tests.simulation.regions.sequences import failure_of

STORIES = {
    "a new node stands in for a survivor without room": [
        ("set_room", 2, "tight"),
        ("stop", 3),
        ("give_up",),
        ("join",),
        ("await_copies",),
    ],
    "a database that is older than the disks loses nothing": [
        ("copy_database", 2),
        ("put", 1, 6),
        ("join",),
        ("wait", 2),
        ("roll_back_database",),
        ("recover",),
    ],
    "a node leaves with damaged files": [
        ("join",),
        ("wait", 3),
        ("damage", 1, 0, "vanish"),
        ("damage", 1, 1, "rot"),
        ("leave", 1),
        ("await_leave",),
    ],
}


@pytest.mark.parametrize("story", STORIES)
def test_story_keeps_and_counts_all_copies(new_region, story):
    assert not (message := failure_of(new_region, STORIES[story])), message
