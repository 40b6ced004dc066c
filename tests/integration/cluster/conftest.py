"""One real node, node-1, and a network of pretended peers."""

import random

import pytest

from cluster import selectors, transport
from cluster.core.node import NodeState
from cluster.models import Node
from cluster.services import heartbeat_and_gossip, joining, worker_memory
from cluster.services import hooks as service_hooks
from rs3gw.common import identity, process_state
from tests.integration.cluster.network import Network

HEARTBEAT_EVERY_SECONDS = 5


@pytest.fixture(autouse=True)
def own_node(transactional_db, settings):
    """Give the test a node of its own, in a cluster, that has not been started."""
    settings.RS3GW_CLUSTER_ENABLED = True
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = "node-1:9001"
    settings.RS3GW_CLUSTER_BIND_ADDR, settings.RS3GW_HAS_BIND_ADDR = "0.0.0.0:9001", True
    settings.RS3GW_CLUSTER_SEED_NODES = []
    settings.ROOT_URLCONF = "tests.integration.cluster.urls"
    process_state.reset()
    kept = identity.ensure()
    yield
    if identity.load() != kept:
        identity.write(kept)


@pytest.fixture
def hooks(monkeypatch):
    """Give the node no data to copy or hand over; a test may replace any hook by assignment."""
    without_data = {
        "copy_from": lambda node: None,
        "catch_up_from": lambda node: None,
        "review_old_data": lambda node: None,
        "is_old_copy": lambda peers: False,
        "renew_writer_id": lambda: None,
        "may_shrink": lambda electorate: True,
        "declared_sections": list,
    }
    for name, hook in without_data.items():
        monkeypatch.setattr(service_hooks, name, hook)
    # Programs import these two by name, so they stay the same objects.
    steps, sections = service_hooks.on_leaving, service_hooks.gossip_sections
    kept_steps, kept_sections = list(steps), dict(sections)
    steps.clear()
    sections.clear()
    yield service_hooks
    steps[:] = kept_steps
    sections.clear()
    sections.update(kept_sections)


@pytest.fixture
def network(monkeypatch, hooks):
    """Replace the way out to other nodes by pretended ones."""
    made = Network()

    def request(client, method, path, **kwargs):
        return made.request(client, method, path, **kwargs)

    monkeypatch.setattr(transport.PeerClient, "request", request)
    yield made
    for peer in made.peers.values():
        if peer.hang is not None:
            peer.hang.set()


class Ticker:
    """The worker's clockwork, turned by hand."""

    def __init__(self):
        self.now = 1000.0
        self._rng = random.Random(7)

    def gossip(self):
        heartbeat_and_gossip.gossip_tick(self.now, self._rng)
        joining.wait_for_copy(10)
        leaving = worker_memory.worker_memory().leaving
        if leaving is not None:
            leaving.join(10)

    def heartbeat(self):
        heartbeat_and_gossip.heartbeat_tick(self.now)

    def run(self, seconds):
        """Let time pass: gossip every second, heartbeats every five."""
        for _ in range(seconds):
            self.now += 1
            self.gossip()
            if self.now % HEARTBEAT_EVERY_SECONDS == 0:
                self.heartbeat()


@pytest.fixture
def ticker():
    return Ticker()


@pytest.fixture
def state_of():
    """Return how a node shows now."""

    def read(node_id="node-1"):
        selectors.invalidate_cache()
        node = selectors.member(node_id)
        return node.state if node else None

    return read


@pytest.fixture
def seeded(settings, network, ticker):
    """Return a function that makes an active region of node-1 and these peers."""

    def make(*names):
        settings.RS3GW_CLUSTER_SEED_NODES = [f"{name}:9001" for name in names]
        process_state.reset()
        peers = [network.add(name) for name in names]
        network.introduce()
        joining.start()
        for _ in range(5):
            # On a busy machine a peer may not answer in time.
            ticker.gossip()
            if selectors.read_fresh_snapshot().own.state is NodeState.ACTIVE:
                break
        assert selectors.read_fresh_snapshot().own.state is NodeState.ACTIVE
        return peers

    return make


@pytest.fixture
def row_of():
    def read(node_id):
        return Node.objects.get(node_id=node_id)

    return read
