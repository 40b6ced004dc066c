"""Which nodes get a common zone because they share a drive."""

from dataclasses import replace

import pytest

from cluster.core import drive_labels
from cluster.core.placement import Member
from rs3gw.bodies.core.body_placement import NodeView
from rs3gw.bodies.core.drive_zones import with_drive_zones

A, B, C = (NodeView(node_id=name) for name in "abc")


def zones(labels, nodes=(A, B, C), before=()):
    hardware = dict(zip("abc", map(drive_labels.parse, labels), strict=True))
    return [node.zone for node in with_drive_zones(nodes, hardware, before)]


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        (["m s/ f/x", "m s/ g/x", "m s/ h/y"], ["drive of a", "drive of a", ""]),
        (["m s/ f/x", "n s/ f/x", ""], ["", "", ""]),
        (["m s/ f/x", "m s/ f/x", "m s/ f/x"], ["", "", ""]),
    ],
)
def test_zone_has_the_nodes_of_one_drive_on_one_machine(labels, expected):
    assert zones(labels) == expected


def test_zone_of_the_operator_stays():
    labels = ["m s/ f/x", "m s/ f/x", "n s/ f/x"]
    assert zones(labels, (replace(A, zone="rack"), B, C)) == ["rack", "", ""]


def test_zone_outlasts_a_reboot_until_all_its_nodes_are_back():
    labels = ["rebooted s/ f/x", "m s/ f/x", "n s/ f/x"]
    before = [Member(name, zone="drive of a") for name in "ab"]
    assert zones(labels, (A, replace(B, failed_since=1.0), C), before)[:2] == ["drive of a"] * 2
    assert zones(labels, before=before) == ["", "", ""]
