"""Nodes tell the level of each other's release."""

import pytest

from cluster.core import announced_levels
from rs3gw.common.releases import CURRENT, OLDEST_NEIGHBOUR, Level


@pytest.mark.parametrize(
    ("version", "labels", "level"),
    [
        ("0.1.0", {}, 0),
        ("0.2.0", {}, 0),
        ("", {}, OLDEST_NEIGHBOUR),
        ("0.3.0", {"rs3gw.level": "5"}, 5),
        ("0.4.0", {"rs3gw.level": "6"}, 6),
        ("0.5.0", {"rs3gw.level": "7"}, 7),
        ("0.6.0", {"rs3gw.level": "8"}, 8),
        ("0.7.0", announced_levels.own_labels(), CURRENT),
        ("0.8.0", {"rs3gw.level": "10"}, 10),
        ("0.2.0", {"rs3gw.level": "²"}, 0),
    ],
)
def test_level_of_a_member_follows_from_its_labels(version, labels, level):
    assert announced_levels.level_of_member(version, labels) == level


@pytest.mark.parametrize(
    ("headers", "is_too_old"),
    [
        ({}, True),
        ({"x-rs3gw-protocol": "1-2"}, True),
        ({"x-rs3gw-level": "5"}, True),
        ({"x-rs3gw-level": "6"}, True),
        ({"x-rs3gw-level": "7"}, True),
        ({"x-rs3gw-level": "8"}, False),
    ],
)
def test_answer_shows_whether_its_release_is_too_old(headers, is_too_old):
    assert announced_levels.is_too_old(announced_levels.level_of_answer(headers)) is is_too_old


def test_levels_are_named_as_their_releases():
    assert Level.V0_3_0.release == "0.3.0"
    assert Level.V0_2_0_807D75D1.release == "0.2.0, build 807d75d1"
