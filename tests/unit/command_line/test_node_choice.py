"""Commands about a node's own things reach the node that is meant, at any address."""

import itertools
import json
from urllib.parse import urlsplit

import pytest

from rs3gw.command_line.client import Client, RemoteError
from rs3gw.command_line.node_owned.address_kinds import Address, kind_of
from rs3gw.command_line.node_routes import naming_node
from rs3gw.common.releases import OLDEST_NEIGHBOUR, Level
from tests.helpers.command_lines import Pipe, run

NAMES = ("a", "b", "c")
BALANCER = "--url http://balancer:9000 --token t"
NODE_B = "--url http://b:9000 --token t"
GUIDE = {"headline": "Safe", "detail": "", "steps": [], "unreadable_objects": 0}
JOB = {"id": 7, "kind": "unload", "disk": "disk"}


def link(destination, *reasons):
    found = {"kind": "member", "destination": destination, "is_in_sync": not reasons}
    return {**found, "reasons": reasons, "notes": [], "conditions": [], "evidence": {}}


class Region:
    """Three nodes, each with a disk at /mnt/1. The balancer gives each request to the next one."""

    def __init__(self):
        self.turns, self.changes = itertools.cycle(NAMES), []
        self.older, self.silent, self.paused = set(), set(), set()

    def send(self, url, method, path, query):
        host = urlsplit(url).hostname
        entry = host if host in NAMES else next(self.turns)
        if path == "/api/cluster/nodes":
            return {"nodes": [self.node(name, entry) for name in NAMES]}
        name = entry if entry in self.older else query.get("node", entry)
        if name == "all":
            return {"nodes": [self.part(one, path) for one in NAMES]}
        if name in self.silent:
            raise RemoteError(f"{name} does not answer.", status=503)
        if method != "GET":
            self.changes.append((name, path))
            return JOB
        return self.answer(name, path)

    def node(self, name, entry):
        places = {"s3_url": f"http://{name}:9000", "address": f"{name}:9001"}
        level = Level.V0_5_0 if name in self.older else OLDEST_NEIGHBOUR
        return {"node_id": name, "is_self": name == entry, "level": level, **places}

    def part(self, name, path):
        if name in self.silent | self.older:
            return {"node": name, "answer": None, "unknown": f"{name} does not answer."}
        return {"node": name, "answer": self.answer(name, path), "unknown": ""}

    def answer(self, name, path):
        if path == "/api/cluster/sync":
            return {"links": self.links(name)}
        if path == "/api/cluster/status":
            return {"node_id": name}
        paths = ["/mnt/1", f"/mnt/only-{name}"]
        state = {"state": "ok", "problem": "", "job_problem": "", "has_failed": False}
        disks = [{"id": f"{name}{n}", "path": one, **state} for n, one in enumerate(paths)]
        return {"results": disks, "guide": GUIDE}

    def links(self, name):
        reasons = ["It is paused."] if name in self.paused else []
        return [link(other, *reasons) for other in NAMES if other != name]


@pytest.fixture
def region(monkeypatch):
    made = Region()

    def send(client, method, path, *, query=None, **_):
        return made.send(client.url, method, path, query or {})

    monkeypatch.setattr(Client, "send", send)
    return made


@pytest.mark.parametrize(
    ("line", "node", "path"),
    [
        (f"{BALANCER} disks drain c0", "c", "/api/disks/c0/drain/"),
        (f"{NODE_B} disks drain c0", "c", "/api/disks/c0/drain/"),
        (f"{BALANCER} disks replace /mnt/only-b", "b", "/api/disks/b1/replace/"),
        (f"{BALANCER} disks remove /mnt/1 --node c", "c", "/api/disks/c0/"),
        (f"{NODE_B} disks drain /mnt/1", "b", "/api/disks/b0/drain/"),
        (f"{NODE_B} disks add /mnt/2", "b", "/api/disks/"),
        (f"{BALANCER} api POST lanes/3/resume/ --node c", "c", "/api/lanes/3/resume/"),
        (f"{BALANCER} leave --no-wait --node b", "b", "/api/cluster/nodes/b/leave"),
    ],
)
def test_action_reaches_the_node_that_is_meant(region, line, node, path):
    for _ in NAMES:
        status, text = run(line, screen=Pipe)
        assert status == 0, text
    assert region.changes == [(node, path)] * len(NAMES)


@pytest.mark.parametrize(
    "line",
    [
        *("disks drain /mnt/1", "disks drain data", "disks add /mnt/2", "disks remove /mnt/1"),
        *("leave", "confirm --yes", "scrub", "compare", "rebalance", "unknown-files delete 3"),
        *("takeover check", "takeover remove-files --yes", "targets skip hook"),
        "api POST lanes/3/pause/",
    ],
)
def test_ambiguous_action_at_a_balancer_is_refused_with_the_choices(region, line):
    status, text = run(f"{BALANCER} {line}", screen=Pipe)
    assert (status, region.changes) == (1, [])
    assert "--node a or --node b or --node c" in text


def test_action_never_goes_to_another_node_in_place_of_a_silent_one(region):
    region.silent = {"c"}
    for line in ("disks drain c0", "disks drain /mnt/only-b", "disks drain /mnt/1 --node c"):
        assert run(f"{BALANCER} {line}")[0] == 1
    assert region.changes == []


def test_answer_and_advice_name_the_node(region):
    _, text = run(f"{BALANCER} disks drain c0")
    assert text.startswith("c has started to move the objects off its disk c0.")
    assert "`rs3gw disks remove disk --node c`" in text


def test_person_gets_the_region_and_the_nodes_that_are_unknown(region):
    region.silent = {"c"}
    status, text = run(f"{NODE_B} disks")
    rows = [line.split()[:2] for line in text.splitlines()[1:5]]
    assert (status, rows) == (0, [["a0", "a"], ["a1", "a"], ["b0", "b"], ["b1", "b"]])
    assert "Unknown: c does not answer." in text


def test_script_gets_one_node_at_its_address_and_the_region_at_a_balancer(region):
    own = json.loads(run(f"{NODE_B} disks --json")[1])
    assert own == region.answer("b", "/api/disks/")
    disks = json.loads(run(f"{BALANCER} disks --json")[1])["results"]
    assert [one["node"] for one in disks] == list("aabbcc")


def test_node_that_is_too_old_gets_no_action_that_it_could_take_for_its_own(region):
    region.older = {"b"}
    status, text = run(f"{NODE_B} disks add /mnt/2 --node c")
    assert (status, region.changes) == (1, [])
    assert f"b runs a release before {OLDEST_NEIGHBOUR.release}" in text


@pytest.mark.parametrize(("fault", "status"), [("", 0), ("paused", 1)])
def test_sync_check_judges_the_region_whichever_node_answers(region, fault, status):
    region.paused = {"c"} if fault else set()
    for place in (NODE_B, BALANCER, BALANCER, BALANCER):
        found, text = run(f"{place} sync --check")
        assert (found, "From c: It is paused." in text) == (status, bool(fault))


def test_sync_check_fails_while_a_node_does_not_answer(region):
    region.silent = {"c"}
    status, text = run(f"{NODE_B} sync --check", screen=Pipe)
    assert status == 1 and "c does not answer." in text


def test_script_gets_the_lines_of_sync_that_it_knows(region):
    links = json.loads(run(f"{NODE_B} sync --json")[1])["links"]
    assert [one["destination"] for one in links] == ["a", "c"]


@pytest.mark.parametrize(
    ("url", "s3_url", "host", "is_proxied", "kind"),
    [
        ("http://a:9000", "http://{}:9000", "{}", False, Address.OWN),
        ("https://a.example", "https://{}.example:443", "{}", True, Address.OWN),
        ("http://a:9000", "https://s3.example", "{}", False, Address.UNKNOWN),
        ("http://a:8080", "http://{}:9000", "{}", True, Address.UNKNOWN),
        ("https://s3.example", "https://s3.example", "{}", False, Address.SHARED),
        ("https://s3.example", "http://{}:9000", "{}", True, Address.SHARED),
        ("http://localhost:9100", "http://{}:9000", "{}", False, Address.UNKNOWN),
        ("http://localhost:9000", "http://127.0.0.1:9000", "{}", False, Address.UNKNOWN),
        ("http://localhost:80", "http://127.0.0.1:9000", "127.0.0.1", False, Address.SHARED),
    ],
)
def test_address_is_judged_by_what_the_nodes_say(url, s3_url, host, is_proxied, kind):
    nodes = [
        {"is_self": n == "a", "s3_url": s3_url.format(n), "address": f"{host.format(n)}:9001"}
        for n in NAMES
    ]
    assert kind_of(url, nodes, is_proxied=is_proxied) is kind


def test_only_commands_about_a_node_get_its_name():
    text = "See `rs3gw disks`, `rs3gw takeover keys` and `rs3gw scrub`. Or: rs3gw confirm --force"
    assert naming_node(text, "a") == (
        "See `rs3gw disks`, `rs3gw takeover keys` and `rs3gw scrub --node a`. "
        "Or: rs3gw confirm --force --node a"
    )
