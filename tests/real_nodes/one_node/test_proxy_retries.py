"""Which requests the proxies of `docker/proxies` repeat, before two pretended nodes."""

import contextlib
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from tests.helpers.nodes.proxies import Proxy
from tests.helpers.nodes.proxy_requests import NAMES, send
from tests.helpers.servers import wait_until

MIB = 2**20


class _Node(BaseHTTPRequestHandler):
    """As much of a node as a proxy sees; one that `is_dying` is gone before it answers."""

    def do_GET(self):
        is_refused = self.path == "/healthz/quorum" and not self.server.has_majority
        self.send_response(503 if is_refused else 200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_PUT(self):
        self.rfile.read(int(self.headers["content-length"]))
        self.server.taken.append(self.command)
        self.server.is_used = True
        if not self.server.is_dying:
            self.do_GET()

    do_POST = do_PUT  # noqa: N815

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def pretended(name, *, are_dying):
    """Run a proxy before two pretended nodes, and note what these take."""
    taken, servers = [], []
    for _ in range(2):
        server = ThreadingHTTPServer(("127.0.0.1", 0), _Node)
        server.taken, server.is_dying, server.is_used = taken, are_dying, False
        server.has_majority = True
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        servers.append(server)
    nodes = [{"s3_url": f"http://127.0.0.1:{server.server_port}"} for server in servers]
    try:
        with Proxy(name, nodes) as proxy:
            yield proxy, servers, taken
    finally:
        for server in servers:
            server.shutdown()
            server.server_close()


@pytest.mark.parametrize("name", NAMES)
def test_proxy_does_not_retry_possibly_executed_request(name):
    # nginx repeats what it could read as a whole before it sent it.
    sizes = [MIB] if name == "nginx" else [10, MIB]
    sent = [(method, size) for size in sizes for method in ("PUT", "POST")]
    with pretended(name, are_dying=True) as (proxy, _, taken):
        for method, size in sent:
            assert send(proxy, method, "/bucket/key", bytes(size))[0] >= 500
    assert taken == [method for method, _ in sent]


@pytest.mark.parametrize("name", NAMES)
def test_proxy_spreads_the_requests_of_one_client(name):
    with pretended(name, are_dying=False) as (proxy, servers, _):
        for _ in range(30):
            assert send(proxy, "PUT", "/bucket/key", b"x")[0] == 200
    assert [server.is_used for server in servers] == [True, True]


@pytest.mark.parametrize("name", NAMES)
def test_proxy_retries_unaccepted_request_on_another_node(name):
    with pretended(name, are_dying=False) as (proxy, servers, taken):
        servers[0].shutdown()
        servers[0].server_close()
        for number in range(2, 8):
            address = f"127.0.0.{number}"
            assert send(proxy, "PUT", "/bucket/key", bytes(MIB), address=address)[0] == 200
    assert len(taken) == 6


@pytest.mark.parametrize("name", ["caddy", "traefik"])
def test_proxy_avoids_a_node_without_a_majority_unless_none_has_one(name):
    with pretended(name, are_dying=False) as (proxy, servers, _):

        def used():
            for server in servers:
                server.is_used = False
            for _ in range(6):
                assert send(proxy, "PUT", "/bucket/key", bytes(MIB))[0] == 200
            return [server.is_used for server in servers]

        servers[0].has_majority = False
        wait_until(lambda: used() == [False, True], seconds=30, what="the first is avoided")
        servers[1].has_majority = False
        wait_until(lambda: used() == [True, True], seconds=30, what="both serve")
