"""Every page, command, route and metric of every node says what may fail, and the same room."""

import html
import re
from collections import defaultdict
from pathlib import Path

import pytest
from django.contrib.auth.models import User
from django.test import Client

from cluster import conf
from cluster.core.node import LABEL_DRIVES
from rs3gw.command_line import shared_reports
from rs3gw.command_line.terminal_views import VIEWS
from rs3gw.common import terminal
from rs3gw.common.units import format_bytes
from rs3gw.console import overview_metrics
from rs3gw.storage.core.drives import Drive
from rs3gw.storage.disks import disk_probes
from rs3gw.storage.disks.shared_space import Space
from rs3gw.usage import member_figures
from tests.simulation.regions.body_life.disk_region import own_file_system
from tests.simulation.regions.body_life.storage_nodes import FREE_BYTES, StorageNode

DISK_FREE_BYTES = FREE_BYTES["ample"]
ROUTES = {
    "overview": "overview",
    "status": "cluster/status",
    "protection": "protection",
    "disks": "disks/",
}
PAGES = ("", "nodes/", "disks/", "protection/", "outage/")
# Whatever claims that something may fail, in any of the usual words.
CLAIM = re.compile(r"[^.;>]*\b(?:may fail|survives \w+ failed|any \d of)[^.<]*")
NO_CLAIMS = ("that may fail", "What may fail", "without the loss of the majority")


class StoreOfEachNode:
    """Keeps the figures that a simulated node has received while the other nodes run."""

    def __init__(self):
        self._stores = defaultdict(member_figures.AnswerStore)

    def __getattr__(self, name):
        return getattr(self._stores[StorageNode.running.name], name)


@pytest.fixture
def start(region_with_disks, monkeypatch):
    """A function that starts a region with some objects. `space_at` says what a folder is on."""
    monkeypatch.setattr(terminal, "is_terminal", lambda: True)
    monkeypatch.setattr(member_figures, "_store", StoreOfEachNode())

    def start_region(disk_counts, space_at=own_file_system, **goal):
        monkeypatch.setattr(disk_probes, "space_at", space_at)
        region = region_with_disks(*disk_counts)
        if goal:
            region.protect(**goal)
        region.wait(2)
        region.put_some(2)
        region.wait(4)
        region.wait_for(lambda: all(map(has_counted_all, region.up)))
        return region

    return start_region


def has_counted_all(node):
    return "latest writes" not in node.api("GET", "protection")["may_fail"]["unknown"]


def page_text(node, path):
    with node.entered():
        client = Client()
        client.force_login(User.objects.first())
        response = client.get(f"/admin/{path}", follow=True)
    assert response.status_code == 200
    return html.unescape(response.text)


def texts_at(node, responses):
    """Return what each page and each command says."""
    texts = {f"page {path}": page_text(node, path) for path in PAGES}
    views = {**VIEWS, "outage": shared_reports.outage}
    return texts | {name: "\n".join(views[name](one)) for name, one in responses.items()}


def answers_at(node):
    """Return the two answers of a node, after checking that all its interfaces agree."""
    responses = {name: node.api("GET", path) for name, path in ROUTES.items()}
    responses["outage"] = node.api("POST", "outage", {})
    may_fail, room = responses["status"]["may_fail"], responses["status"]["room_left"]
    for name, response in responses.items():
        assert (response["may_fail"], response["room_left"]) == (may_fail, room), name
    for guide in (responses["protection"]["guide"], responses["disks"]["guide"]):
        assert guide["headline"] == may_fail["headline"]
        assert guide["disks_may_fail"] == may_fail["disks"]
    assert responses["overview"]["storage"]["free_bytes"] == room["free_bytes"]

    for name, text in texts_at(node, responses).items():
        assert may_fail["headline"] in text and may_fail["unknown"] in text, name
        assert "Room left" in text and format_bytes(room["free_bytes"]) in text, name
        claims = {claim.strip() for claim in CLAIM.findall(text)}
        claims = {claim for claim in claims if not any(words in claim for words in NO_CLAIMS)}
        assert claims == {may_fail["headline"].partition("; ")[2]}, name
    assert room["headline"] in page_text(node, "usage/")

    with node.entered():
        metrics = {one.name: one.samples for one in overview_metrics.collect()}
    assert metrics["rs3gw_protection_disks_may_fail"][0].value == may_fail["disks"]
    assert metrics["rs3gw_protection_nodes_may_fail"][0].value == may_fail["nodes"]
    assert metrics["rs3gw_region_free_bytes"][0].value == room["free_bytes"]
    return may_fail, room


def one_answer(region):
    *others, last = region.up
    answers = answers_at(last)
    for node in others:
        status = node.api("GET", "cluster/status")
        assert (status["may_fail"], status["room_left"]) == answers
    return answers


def checklist_item(node):
    [item] = (one for one in node.api("GET", "checklist")["items"] if one["id"] == "protection")
    return item


def test_nodes_on_one_file_system_survive_a_node_but_no_disk(start):
    may_fail, room = one_answer(start([0, 0, 0]))
    assert may_fail["headline"] == "Every object is readable; one node may fail, but no disk"
    assert "counts as one disk" in may_fail["detail"]
    assert room["free_bytes"] == pytest.approx(DISK_FREE_BYTES / 2, rel=0.05)
    assert room["disk_free_bytes"] == pytest.approx(DISK_FREE_BYTES)
    assert room["disk_count"] == 1


def test_wanted_protection_is_not_shown_as_held_by_volumes_of_one_drive(start):
    region = start([3, 3, 3], lambda _: Space(7), disks=2)
    may_fail, room = one_answer(region)
    assert (may_fail["disks"], may_fail["is_as_wanted"], may_fail["tone"]) == (0, False, "warn")
    assert room["free_bytes"] == pytest.approx(DISK_FREE_BYTES / 3, rel=0.05)
    assert not checklist_item(region.nodes[0])["is_done"]
    notes = region.nodes[0].api("GET", "protection/preview?disks=1")["notes"]
    assert "Less will hold than is wanted: one node may fail, but no disk." in notes


def test_partitions_of_shared_drives_fail_together_but_add_their_room(start):
    def partition(path):
        drive = Drive(key=Path(path).name[-1], device="/dev/sda")
        return own_file_system(path)._replace(drives=(drive,))

    may_fail, room = one_answer(start([2, 2], partition, disks=2, nodes=1))
    assert (may_fail["disks"], may_fail["nodes"], room["disk_count"]) == (1, 1, 2)
    assert room["disk_free_bytes"] == 4 * DISK_FREE_BYTES


def test_nodes_that_share_a_drive_never_hold_both_copies(start):
    def first_two_on_one_drive(path):
        drive = Drive(key="b" if Path(path).name.startswith("3") else "a", device="/dev/sda")
        return own_file_system(path)._replace(drives=(drive,))

    region = start([1, 1, 1], first_two_on_one_drive)
    region.put_some(3)
    region.wait_for_forms(large={1: 2}, small={1: 2})
    assert region.nodes[0].api("GET", "protection")["may_fail"]["disks"] == 1
    with region.without(*region.disks[:2]):
        region.require_readable()


def test_separate_disks_hold_what_is_wanted_until_a_disk_dies_or_a_node_is_silent(start):
    region = start([2, 2, 2], disks=2)
    may_fail, room = one_answer(region)
    assert may_fail["headline"] == "Every object is readable; 2 disks or one node may fail"
    assert (may_fail["is_as_wanted"], may_fail["unknown"], room["unknown"]) == (True, "", "")
    assert room["free_bytes"] == pytest.approx(4 * DISK_FREE_BYTES, rel=0.05)
    assert checklist_item(region.nodes[0])["is_done"]

    region.pull(region.nodes[2].disks[0])
    region.wait(4)
    may_fail, smaller_room = one_answer(region)
    assert may_fail["headline"].endswith("one more disk may fail, but no further node")
    assert smaller_room["free_bytes"] < room["free_bytes"]

    region.stop(silent := region.nodes[2])
    region.wait(6)
    may_fail, room = one_answer(region)
    assert may_fail["headline"].endswith("no further disk or node may fail")
    assert silent.name in may_fail["unknown"] and silent.name in room["unknown"]


def test_write_that_the_census_has_not_seen_is_named_as_unknown(start):
    region = start([2], disks=1)
    region.put()
    unknown = region.nodes[0].api("GET", "protection")["may_fail"]["unknown"]
    assert unknown == "The latest writes are not counted yet."


def test_node_of_an_older_release_is_said_to_have_unknown_drives(start, monkeypatch):
    labels = conf.configured_labels

    def labels_without_drives():
        return {name: text for name, text in labels().items() if name != LABEL_DRIVES}

    monkeypatch.setattr(conf, "configured_labels", labels_without_drives)
    first, second = start([1, 1]).nodes
    found = first.api("GET", "protection")
    for answer in (found["may_fail"], found["room_left"]):
        assert f"The drives of {second.name} are unknown" in answer["unknown"]


def test_volumes_of_one_drive_get_no_advice_that_is_refused(start, caplog):
    [node] = start([4], lambda _: Space(7)).nodes
    assert node.api("GET", "protection/preview?disks=1")["obstacle"]
    assert checklist_item(node)["command"] == "rs3gw disks add PATH"
    assert "Add a working disk on another drive first" in checklist_item(node)["advice"]
    assert "protection set" not in caplog.text
