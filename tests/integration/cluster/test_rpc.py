"""Typed calls to peers, against small HTTP servers on this machine."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from typing import NotRequired, TypedDict

import pytest

from cluster.errors import BrokenAnswer, PeerRefused, PeerTimeout, PeerUnreachable
from cluster.peer.serving import serve
from cluster.rpc import (
    Endpoint,
    PeerGroup,
    call,
    call_many,
    json_of,
    peer_threads,
    query_of,
    recent_failures,
    start_calls,
)
from cluster.transport import PeerClient
from rs3gw.common import identity


class Count(TypedDict):
    count: int
    note: NotRequired[str]


COUNT = Endpoint("POST", "/_cluster/count", request=json_of(Count), answer=json_of(Count))
OTHER = Endpoint("POST", "/_cluster/other", request=json_of(Count), answer=json_of(Count))
ONE = {"count": 1}


def client_of(address):
    return PeerClient(address, scope="join:test", secret="s" * 40)


@pytest.fixture
def peer(db):
    """Start servers that give one answer, and freeze on the paths in `frozen`."""
    identity.ensure()
    identity.load()
    servers, thaw = [], threading.Event()

    def start(body=b'{"count": 2}', *, status=200, frozen=()):
        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                if self.path in frozen:
                    thaw.wait(30)
                    return
                self.send_response(status)
                self.send_header("X-Rs3gw-Level", "8")
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, *_):
                pass

        class Server(ThreadingHTTPServer):
            request_queue_size = 128

        servers.append(server := Server(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        return client_of(f"127.0.0.1:{server.server_port}")

    yield start
    thaw.set()
    for server in servers:
        server.shutdown()
        server.server_close()


def test_response_may_have_unknown_fields_and_lack_optional_ones(peer):
    assert call(peer(b'{"count": 2, "new": []}'), COUNT, ONE)["count"] == 2


@pytest.mark.parametrize(
    "body",
    [b"", b"<html>", b"[]", b"{}", b'{"count": "2"}', b"[" * 100_000],
    ids=lambda body: body[:14].decode(),
)
def test_call_and_call_many_report_malformed_response_alike(peer, body):
    broken = peer(body)

    with pytest.raises(BrokenAnswer):
        call(broken, COUNT, ONE)
    assert isinstance(call_many([broken], COUNT, ONE).errors[broken.name], BrokenAnswer)
    assert not recent_failures.has_failed(broken.name)


def test_call_many_reports_response_or_error_per_peer(peer):
    good, old, frozen = peer(), peer(status=404), peer(frozen=[COUNT.path])
    down = client_of("127.0.0.1:9")

    replies = call_many([good, old, frozen, down], COUNT, ONE, timeout_seconds=1.0)

    assert replies.answers == {good.name: {"count": 2}}
    assert replies.refused_with(404) == [old.name]
    assert {name: type(error) for name, error in replies.errors.items()} == {
        old.name: PeerRefused,
        frozen.name: PeerTimeout,
        down.name: PeerUnreachable,
    }


def test_call_many_returns_once_it_has_enough_responses(peer):
    good, frozen = peer(), peer(frozen=[COUNT.path])

    replies = call_many([frozen, good], COUNT, ONE, until=bool, timeout_seconds=30)

    assert (list(replies.answers), replies.errors) == ([good.name], {})


def test_frozen_endpoint_delays_neither_other_peers_nor_other_endpoints(peer):
    good, frozen = peer(), peer(frozen=[COUNT.path])
    stuck = [
        start_calls(COUNT, [(frozen, ONE)], timeout_seconds=30)
        for _ in range(peer_threads.THREADS_MAX + 5)
    ]

    assert call_many([good], COUNT, ONE).answers
    assert call_many([frozen], OTHER, ONE).answers
    assert not stuck[0].wait(seconds_max=0).errors
    names = [thread.name for thread in threading.enumerate()]
    assert names.count(f"call-{frozen.name}") == peer_threads.THREADS_MAX + 1


def test_short_timeout_does_not_mark_peer_failing_for_longer_timeouts(peer):
    slow = peer(frozen=[COUNT.path])
    with pytest.raises(PeerTimeout):
        call(slow, COUNT, ONE, timeout_seconds=0.05)

    assert recent_failures.is_failing(slow.name, within_seconds=60, timeout_seconds=0.05)
    assert not recent_failures.is_failing(slow.name, within_seconds=60, timeout_seconds=30)
    call(slow, OTHER, ONE)
    assert not recent_failures.is_failing(slow.name, within_seconds=60)


def test_peer_group_fails_over_and_prefers_working_node(peer):
    nodes = [peer(frozen=[COUNT.path]), peer()]

    assert call(PeerGroup("west", nodes, node_timeout_seconds=0.5), COUNT, ONE) == {"count": 2}
    assert call(PeerGroup("west", nodes), COUNT, ONE) == {"count": 2}


@pytest.mark.parametrize(
    ("body", "status"), [(b'{"count": 1, "new": 1}', 200), (b"{}", 400), (b"\xff", 400)]
)
def test_rpc_handler_rejects_only_requests_missing_declared_fields(body, status):
    handler = serve(COUNT)(lambda caller, request: {"count": request["count"] + 1})
    sender = SimpleNamespace(node_id="node-2", scope="cluster", actor=0)

    response = handler.respond(SimpleNamespace(peer=sender, peer_body=body))

    assert response.status_code == status
    assert json.loads(response.content).get("code", "MalformedRequest") == "MalformedRequest"


def test_rpc_query_string_is_escaped_and_its_integers_are_clamped():
    query = query_of(Count)

    assert query.encode({"count": 3, "note": "a&b"}) == "count=3&note=a%26b"
    assert query.decode({"count": "9" * 19, "new": "x"}) == {"count": 2**63 - 1}
    with pytest.raises(ValueError, match="missing.*count"):
        query.decode({"count": "-1"})
