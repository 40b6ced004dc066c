"""The lab's own network: what a run has made may be reached, though tests stay on this machine."""

import os
import socket
import threading

import pytest

from tests.faults.chaos.lab.leftovers import tag_of
from tests.faults.chaos.lab.network import Network, enter


@pytest.fixture
def network(regions):
    # A region of an earlier test would have the same names.
    regions.end()
    made = Network(1, tag_of(os.getpid()))
    made.up()
    yield made
    made.down()


def test_clients_can_reach_simulated_network(network):
    found = []

    def call():
        enter(network.client)
        with socket.socket() as client:
            client.settimeout(5)
            try:
                client.connect((network.address(0), 9))
            except OSError as error:
                found.append(type(error))

    thread = threading.Thread(target=call)
    thread.start()
    thread.join()
    # The node's machine has answered that nobody listens.
    assert found == [ConnectionRefusedError]
