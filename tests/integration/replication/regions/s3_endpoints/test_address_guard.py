"""Neither DNS nor a response can redirect a node from a region's endpoint."""

import socket
import threading

import pytest

from replication.log.errors import DestinationRefused
from replication.regions.s3_endpoints import endpoint_client
from tests.helpers.servers import free_port

NAME = "rebind.test"


class Trap:
    """A service on this machine that answers everything with a redirect, and remembers it."""

    def __init__(self):
        self.port = free_port()
        self.heard = b""
        self._socket = socket.create_server(("127.0.0.1", self.port))
        self._thread = threading.Thread(target=self._answer)
        self._thread.start()

    def _answer(self):
        while True:
            connection, _ = self._socket.accept()
            with connection:
                data = connection.recv(65536)
                if data == b"end":
                    return
                self.heard += data
                if data:
                    connection.sendall(
                        b"HTTP/1.1 307 Temporary Redirect\r\nContent-Length: 0\r\n"
                        b"Location: http://elsewhere.test/latest\r\nConnection: close\r\n\r\n"
                    )

    def close(self):
        with socket.create_connection(("127.0.0.1", self.port)) as connection:
            connection.sendall(b"end")
        self._thread.join()
        self._socket.close()


@pytest.fixture
def trap(monkeypatch):
    made = Trap()
    yield made
    monkeypatch.undo()
    made.close()


@pytest.fixture
def names(monkeypatch, trap):
    """Let every name lead to the trap; return what was looked up."""
    look_up = socket.getaddrinfo
    asked = []

    def answer(host, port, *args, **kwargs):
        asked.append(host)
        return look_up("127.0.0.1", port, *args, **kwargs)

    monkeypatch.setattr(socket, "getaddrinfo", answer)
    return asked


def access(trap, name=NAME):
    return endpoint_client.EndpointConfig(
        endpoint=f"http://{name}:{trap.port}",
        signing_region="us-east-1",
        addressing="path",
        access_key="RSKEY",
        secret_key="0" * 30,
    )


def test_dns_rebinding_after_address_check_is_blocked(settings, trap, names):
    # It leads to the same place all the time. That may be sent to at the check, and not later.
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    client = endpoint_client.open_client(access(trap))
    settings.RS3GW_LOCAL_TARGETS = []
    with pytest.raises(DestinationRefused, match="this machine itself"):
        endpoint_client.ping(client, NAME, "bucket")
    assert len(names) > 1
    assert trap.heard == b""


def test_response_cannot_redirect_requests_to_another_host(settings, trap, names):
    settings.RS3GW_LOCAL_TARGETS = ["loopback"]
    client = endpoint_client.open_client(access(trap, "far.test"))
    with pytest.raises(DestinationRefused):
        endpoint_client.ping(client, "far.test", "bucket")
    assert trap.heard
    assert set(names) == {"far.test"}
