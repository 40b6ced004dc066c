"""Which requests the proxies of `docker/proxies` repeat, before two pretended nodes."""

import contextlib
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from tests.helpers.nodes.proxies import Proxy
from tests.helpers.nodes.proxy_requests import NAMES, send

MIB = 2**20


class _Node(BaseHTTPRequestHandler):
    """As much of a node as a proxy sees; one that `is_dying` is gone before it answers."""

    def do_GET(self):
        self.send_response(200)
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
