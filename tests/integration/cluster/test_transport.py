"""The peer HTTP client, with real sockets on loopback."""

import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from cluster import conf, connections, transport
from cluster.request_signing import HEADER_ACTOR, HEADERS, UNSIGNED_BODY, verify
from cluster.transport import PeerClient, PeerRefused, PeerUnreachable
from rs3gw.common import clock, identity
from rs3gw.common.allowed_addresses import refusal_reason
from rs3gw.common.file_ranges import FileRange
from tests.helpers.servers import free_port, patience


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def _serve(self):
        if self.headers.get("Transfer-Encoding") == "chunked":
            body = b"".join(self._chunks())
        else:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.seen.append((self.command, self.path, dict(self.headers), body))
        status, answer, breaks_after = self.server.answers(self.path, body)
        self.send_response(status)
        self.send_header("X-Rs3gw-Level", "8")
        self.send_header("Content-Length", str(len(answer)))
        self.end_headers()
        self.wfile.write(answer[:breaks_after])
        if breaks_after is not None or self.path == "/close-silently":
            self.close_connection = True

    def _chunks(self):
        while size := int(self.rfile.readline(), 16):
            yield self.rfile.read(size)
            self.rfile.readline()
        self.rfile.readline()

    do_GET = do_POST = do_PUT = _serve  # noqa: N815  (http.server's names)

    def setup(self):
        super().setup()
        self.server.connections += 1

    def log_message(self, *args):
        pass


def _default_response(path, body):
    if path == "/teapot":
        return 418, b'{"code": "Teapot"}', None
    if path == "/broken":
        return 200, b"x" * 1000, 10
    if path == "/big":
        return 200, b"abc" * 200_000, None
    return 200, b"echo:" + body, None


@pytest.fixture
def server():
    made = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    made.seen, made.connections, made.answers = [], 0, _default_response
    made.daemon_threads = True
    thread = threading.Thread(target=made.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    yield made
    connections.pool.clear()
    made.shutdown()
    thread.join()
    made.server_close()


@pytest.fixture
def client(server):
    return PeerClient(f"127.0.0.1:{server.server_port}")


def test_request_returns_status_headers_and_body(client, server):
    answer = client.request("POST", "/echo?x=1", body=b"hello")

    assert (answer.status, answer.body) == (200, b"echo:hello")
    assert answer.headers["content-length"] == "10"
    method, path, headers, body = server.seen[0]
    assert (method, path, body) == ("POST", "/echo?x=1", b"hello")
    assert headers["Content-Type"] == "application/json"


def test_every_request_is_signed(client, server, settings):
    client.request("POST", "/echo", body=b"hello")
    _, path, headers, _ = server.seen[0]

    proven = verify(
        method="POST",
        target=path,
        headers={name: headers[name] for name in HEADERS},
        secret=settings.RS3GW_CLUSTER_SECRET,
        now=clock.now(),
    )
    assert proven.node_id == "node-1"
    assert proven.scope == conf.cluster_id()


def test_request_is_signed_with_secret_of_its_scope(server):
    far = PeerClient(f"127.0.0.1:{server.server_port}", scope="pair:eu", secret="s" * 40)
    far.request("GET", "/echo")
    _, path, headers, _ = server.seen[0]

    proven = verify(
        method="GET",
        target=path,
        headers={name: headers[name] for name in HEADERS},
        secret="s" * 40,
        now=clock.now(),
    )
    assert proven.scope == "pair:eu"


def test_no_request_is_sent_to_forbidden_region_address(server, monkeypatch):
    # Regions may be on loopback; withdraw that, so that the test's own server is forbidden.
    monkeypatch.setattr(
        "cluster.connections.refusal_reason", lambda address, _: refusal_reason(address, ())
    )
    far = PeerClient(f"127.0.0.1:{server.server_port}", scope="pair:eu", secret="s" * 40)

    with pytest.raises(PeerUnreachable, match="RS3GW_LOCAL_TARGETS"):
        far.request("GET", "/echo")
    assert server.seen == []


def test_connections_are_pooled_and_reused(client, server):
    for _ in range(5):
        client.request("GET", "/echo")
    PeerClient(client.address).request("GET", "/echo")

    assert server.connections == 1


def test_connection_closed_by_peer_is_replaced_transparently(client, server):
    client.request("GET", "/close-silently")
    answer = client.request("POST", "/echo", body=b"again")

    assert answer.body == b"echo:again"
    assert server.connections == 2


def test_idle_connection_expires(client, server, monkeypatch):
    client.request("GET", "/echo")
    monkeypatch.setattr(connections, "IDLE_SECONDS_MAX", -1.0)
    client.request("GET", "/echo")

    assert server.connections == 2


def test_idle_connection_count_is_limited(client, server, monkeypatch):
    monkeypatch.setattr(connections, "IDLE_CONNECTIONS_MAX", 2)
    threads = [threading.Thread(target=client.request, args=("GET", "/echo")) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()

    assert len(connections.pool._idle[client.address]) <= 2


def test_error_response_raises_peer_refused_with_body(client, server):
    with pytest.raises(PeerRefused) as caught:
        client.request("GET", "/teapot")

    assert caught.value.status == 418
    assert caught.value.body == b'{"code": "Teapot"}'
    assert not caught.value.retryable
    client.request("GET", "/echo")
    assert server.connections == 1


def test_closed_port_raises_peer_unreachable():
    with pytest.raises(PeerUnreachable):
        PeerClient(f"127.0.0.1:{free_port()}").request("GET", "/", timeout_seconds=1)


def test_peer_that_hangs_is_unreachable_after_the_timeout():
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        silent.listen()
        began = clock.monotonic()
        with pytest.raises(PeerUnreachable):
            PeerClient(f"127.0.0.1:{silent.getsockname()[1]}").request(
                "GET", "/", timeout_seconds=0.3
            )
        assert clock.monotonic() - began < 2 * patience()


def test_truncated_response_raises_peer_unreachable(client):
    with pytest.raises(PeerUnreachable):
        client.request("GET", "/broken")
    with pytest.raises(PeerUnreachable), client.open_stream("/broken") as stream:
        list(stream)


def test_oversized_response_is_refused(client, monkeypatch):
    monkeypatch.setattr(transport, "RESPONSE_BYTES_MAX", 1000)

    with pytest.raises(transport.PeerError, match="more than"):
        client.request("GET", "/big")


def test_request_body_is_streamed(client, server):
    pieces = (b"x" * 1000 for _ in range(300))
    answer = client.send_stream("PUT", "/echo", pieces, 300_000)

    assert len(answer.body) == 300_005
    _, _, headers, body = server.seen[0]
    assert len(body) == 300_000
    assert headers["X-Rs3gw-Body"] == UNSIGNED_BODY


def test_ranges_of_a_file_arrive_between_other_pieces(client, tmp_path):
    (tmp_path / "file").write_bytes(b"0123456789")
    with (tmp_path / "file").open("rb") as file:
        pieces = [FileRange(file.fileno(), 2, 3), b"-", FileRange(file.fileno(), 8, 2)]
        assert client.send_stream("PUT", "/echo", pieces, None).body == b"echo:234-89"


def test_body_of_unknown_size_is_chunked_without_content_length(client, server):
    answer = client.send_stream("PUT", "/echo", iter([b"one", b"", b"two"]), None)

    assert answer.body == b"echo:onetwo"
    _, _, headers, _ = server.seen[0]
    assert headers["Transfer-Encoding"] == "chunked"
    # Servers refuse a request that says both, ours too.
    assert "Content-Length" not in headers


def test_rejected_streaming_upload_raises_peer_refused(client):
    with pytest.raises(PeerRefused):
        client.send_stream("PUT", "/teapot", [b"x"], 1)


def test_response_is_streamed_and_connection_reused(client, server):
    with client.open_stream("/big", start=5, length=10) as stream:
        assert b"".join(stream) == b"abc" * 200_000
        assert stream.status == 200
        assert stream.headers["Content-Length"] == "600000"
    client.request("GET", "/echo")

    assert server.seen[0][2]["Range"] == "bytes=5-14"
    assert server.connections == 1


def test_partly_read_stream_discards_connection(client, server):
    with client.open_stream("/big") as stream:
        next(iter(stream))
    client.request("GET", "/echo")

    assert server.connections == 2


def test_open_stream_raises_peer_refused_on_error_status(client):
    with pytest.raises(PeerRefused), client.open_stream("/teapot"):
        pytest.fail("there is nothing to read")


def test_signature_covers_writer_id_and_epoch(server, client, settings):
    conf.epoch.known = 7
    try:
        client.request("GET", "/echo")
    finally:
        conf.epoch.known = 0

    _, path, headers, _ = server.seen[0]
    proven = verify(
        method="GET",
        target=path,
        headers=headers,
        secret=settings.RS3GW_CLUSTER_SECRET,
        now=clock.now(),
    )
    assert (proven.actor, proven.epoch) == (identity.load().actor, 7)


def test_writer_id_is_not_sent_to_other_regions(server):
    address = f"127.0.0.1:{server.server_port}"
    PeerClient(address, scope="pair:us-east-1", secret="s" * 40).request("GET", "/echo")

    _, _, headers, _ = server.seen[0]
    assert HEADER_ACTOR not in headers


@pytest.mark.parametrize("scope", [None, "pair:us-east-1"])
def test_only_421_from_member_triggers_removal_callback(server, scope, monkeypatch):
    server.answers = lambda path, body: (421, b'{"code": "removed"}', None)
    heard = []
    monkeypatch.setattr(transport, "refused_as_removed", heard.append)

    client = PeerClient(f"127.0.0.1:{server.server_port}", scope=scope, secret="s" * 40)
    with pytest.raises(PeerRefused):
        client.request("GET", "/echo")
    with pytest.raises(PeerRefused), client.open_stream("/echo"):
        pass

    assert heard == ([] if scope else [b'{"code": "removed"}'] * 2)
