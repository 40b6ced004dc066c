"""`rs3gw --url` works through a balancer that gives each request to the next node."""

import json

import pytest
import requests

from tests.helpers import command_lines
from tests.helpers.nodes.balancer import Balancer
from tests.helpers.nodes.cluster import wait_until


@pytest.fixture
def token(cluster, east):
    login = {"username": cluster.report["admin_user"], "password": cluster.report["admin_password"]}
    return requests.post(f"{east[0]['s3_url']}/api/token/", json=login, timeout=60).json()["token"]


@pytest.fixture
def rs3gw(east, token):
    """Run a line at the balancer as a person does; return its status and output."""
    with Balancer(east) as balancer:
        yield lambda line: command_lines.run(f"{line} --url {balancer.url} --token {token}")


def test_lists_name_every_node(rs3gw, east):
    for line in ("tasks", "unknown-files", "audit check", "confirm --dry-run", "sync"):
        status, text = rs3gw(line)
        assert status == 0 and all(node["node_id"] in text for node in east), text
    for line in ("disks", "disks lost", "work", "jobs", "failures", "targets", "audit list"):
        status, text = rs3gw(line)
        assert status == 0 and "Unknown" not in text, text


def test_commands_of_several_requests_finish(rs3gw, east):
    name = east[1]["node_id"]
    for line in ("users create --id at-balancer", f"scrub --node {name}", f"compare --node {name}"):
        status, text = rs3gw(line)
        assert status == 0, text


def test_sync_check_fails_at_every_node_while_one_has_a_paused_lane(rs3gw, east):
    name = east[2]["node_id"]
    lane = json.loads(rs3gw(f"api GET lanes/ --node {name}")[1])["results"][0]["id"]
    assert "--node" in rs3gw(f"api POST lanes/{lane}/pause/")[1]

    assert rs3gw(f"api POST lanes/{lane}/pause/ --node {name}")[0] == 0
    checks = [rs3gw("sync --check") for _ in east]
    assert rs3gw(f"api POST lanes/{lane}/resume/ --node {name}")[0] == 0

    assert all(status == 1 and f"From {name}: The link is" in text for status, text in checks)
    wait_until(lambda: "The link is paused" not in rs3gw("sync")[1], 30, "the lane runs")


def test_dead_node_is_unknown_and_not_in_sync(cluster, east, token):
    name = east[2]["node_id"]
    place = f"--url {east[0]['s3_url']} --token {token}"
    cluster.kill(name)

    assert f"Unknown: {name} does not answer." in command_lines.run(f"failures {place}")[1]
    status, text = command_lines.run(f"sync --check {place}")
    assert status == 1 and f"{name} does not answer." in text
