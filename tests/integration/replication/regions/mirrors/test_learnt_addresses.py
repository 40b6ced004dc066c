"""A region follows the nodes of a paired one. No address here leads to a real socket."""

import socket
from dataclasses import replace
from types import SimpleNamespace

import pytest
from django.conf import settings

from cluster import certificates, connections, selectors
from cluster.core.node import Lifecycle
from cluster.rpc import calls
from replication.models import ReplicationRegion
from replication.regions import tasks
from replication.regions.connections import member_exchange
from replication.regions.core.node_addresses import MEMBERS_MAX
from replication.regions.sending import region_routes
from tests.integration.replication.regions.mirrors.mirrored_regions import EU, US, mirror, work

HOME, FIRST, SECOND, BALANCER = (f"127.0.2.{number}:9" for number in range(1, 5))


class Addresses:
    """The members that each region reports, and the region to which each address leads."""

    def __init__(self, regions, network):
        (self.us, self.eu), self._network = regions, network
        self.members, self.left = {US: [HOME], EU: [FIRST]}, []
        self.routes, self.called = {HOME: US, FIRST: EU}, []

    def connect(self, address, **_):
        self.called.append(address)
        return self._network.connect(f"{self.routes.get(address)}:9")

    def nodes(self):
        own = selectors.self_info()
        left = [replace(own, address=one, lifecycle=Lifecycle.LEFT) for one in self.left]
        return left + [replace(own, address=one) for one in self.members[settings.RS3GW_REGION]]

    def run_nodes_at(self, *addresses):
        self.members[EU] = list(addresses)
        self.routes = {HOME: US, BALANCER: EU} | dict.fromkeys(addresses, EU)

    def enter(self, *endpoints):
        self.us.api("PATCH", f"regions/{EU}/", {"endpoints": endpoints})

    def follow(self):
        for region in (self.eu, self.us, self.us):
            with region.entered():
                tasks.follow_region_members()
        shown = self.us.api("GET", f"regions/{EU}/")["addresses"]
        return {one["address"]: one["state"] for one in shown}

    def used(self):
        with self.us.entered():
            return region_routes.region_destination(ReplicationRegion.objects.get()).addresses

    def verdict(self):
        checks = self.us.api("POST", f"regions/{EU}/test/")["checks"]
        return {check["verdict"] for check in checks if check["name"] != "clock"}


@pytest.fixture
def net(regions, network, monkeypatch):
    made = Addresses(regions, network)
    view = SimpleNamespace(**vars(selectors) | {"members": made.nodes})
    monkeypatch.setattr(connections, "connect", made.connect)
    monkeypatch.setattr(certificates, "address_for_regions", str)
    monkeypatch.setattr(member_exchange, "cluster", view)
    monkeypatch.setattr(calls.threads, "submit", lambda _, call: call() or True)
    made.enter(FIRST)
    made.eu.api("PATCH", f"regions/{US}/", {"endpoints": [HOME]})
    return made


def test_added_node_is_used_and_replaces_the_first_one(net):
    mirror(net.us, net.eu)
    net.run_nodes_at(FIRST, SECOND)
    assert net.follow() == {FIRST: "in_use", SECOND: "in_use"}
    del net.routes[FIRST]
    assert net.us.put("photos") == net.us.put("photos/key", "text") == 200
    work(net.us, net.eu)
    assert net.eu.get("photos/key") == "text"
    assert (net.follow()[FIRST], net.used()) == ("silent", (SECOND, FIRST))
    net.run_nodes_at(SECOND)
    assert (net.follow()[FIRST], net.used(), net.verdict()) == ("left", (SECOND,), {"ok"})
    assert net.us.api("GET", f"regions/{EU}/")["endpoints"] == [FIRST]


def test_only_node_is_followed_when_it_moves_and_returns(net):
    net.follow()
    net.run_nodes_at(SECOND)
    assert net.follow() == {FIRST: "left", SECOND: "in_use"}
    net.run_nodes_at(FIRST)
    assert net.follow() == {FIRST: "in_use"}


def test_node_that_left_before_the_first_exchange_causes_no_warning(net):
    net.run_nodes_at(SECOND)
    net.left = [FIRST]
    assert (net.follow()[FIRST], net.verdict()) == ("left", {"ok"})


def test_balancer_is_not_bypassed_and_unreachable_nodes_are_not_used(net):
    net.run_nodes_at(FIRST)
    net.follow()
    net.enter(BALANCER)
    assert net.used() == (BALANCER,)
    net.members[EU].append(SECOND)
    assert net.follow() == {BALANCER: "in_use", FIRST: "behind_endpoint", SECOND: "not_reached"}
    assert (net.used(), net.verdict()) == ((BALANCER,), {"ok"})
    net.routes = {HOME: US, FIRST: EU, SECOND: EU}
    assert (net.follow()[BALANCER], net.used()) == ("silent", (SECOND, BALANCER))


def test_address_that_leads_to_another_region_is_not_used(net):
    net.members[EU].append(HOME)
    assert (net.follow()[HOME], net.used()) == ("not_reached", (FIRST,))


def test_forbidden_and_malformed_addresses_are_never_called(net, settings, monkeypatch):
    def resolve(host, port, **_):
        ip = {"own-machine": "127.0.0.1", "group": "224.0.0.1"}.get(host, "192.0.2.1")
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (ip, port))]

    monkeypatch.setattr(socket, "getaddrinfo", resolve)
    settings.RS3GW_LOCAL_TARGETS = []
    net.run_nodes_at(FIRST, "own-machine:9", "group:9", f"me@{SECOND}", f"{SECOND}9999", "")
    net.follow()
    assert set(net.called) == {HOME, FIRST}


def test_learnt_addresses_need_tls_if_an_entered_one_has_it(net):
    net.run_nodes_at(FIRST, SECOND)
    net.routes[f"https://{FIRST}"] = EU
    net.enter(f"https://{FIRST}")
    assert net.follow() == {f"https://{FIRST}": "in_use", f"https://{SECOND}": "not_reached"}


def test_addresses_are_limited_and_not_written_again(net):
    net.members[EU] += [f"127.0.2.9:{port}" for port in range(1, 100)]
    assert len(net.follow()) == MEMBERS_MAX
    file = net.us.directory / "run" / "region-addresses.json"
    before = file.stat().st_mtime_ns, net.eu.changes
    net.follow()
    assert (file.stat().st_mtime_ns, net.eu.changes) == before
