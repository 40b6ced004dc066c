"""Other nodes are called only through `cluster.rpc`, and its endpoints keep the wire format."""

import ast
import importlib
import json
import re

import pytest
from django.urls import resolve

from cluster.rpc import Endpoint
from cluster.rpc import membership_endpoints as membership
from replication.log import member_endpoints as members
from replication.regions import region_endpoints as regions
from tests.helpers.source_files import ROOT

SOURCES = {
    str(path.relative_to(ROOT)): path.read_text()
    for package in ("rs3gw", "cluster", "replication")
    for path in (ROOT / package).rglob("*.py")
    if "migrations" not in path.parts
}
# Modules that talk to peers and start threads for other work than a request.
LONG_RUNNING = {
    # Answers a peer, and calls none. Its threads read objects for longer than a request may take.
    "replication/regions/gate/corrected_versions.py",
    # Its threads call S3 endpoints, which are no peers.
    "replication/regions/s3_endpoints/parallel_transfers.py",
    "cluster/rpc/peer_threads.py",
    # Copies the whole region, or leaves it.
    "cluster/services/joining.py",
    "cluster/services/leaving.py",
    # Its one thread writes the lanes' rows, and calls no peer.
    "replication/log/sending/drain.py",
    # Gathers the writes for each member into batches.
    "replication/log/writes/quorum_writes.py",
    # Renews the members' promises while this node has clients.
    "replication/log/visibility/promise_requests.py",
    # Receives on connections that stay open.
    "cluster/peer/stream_serving.py",
    # Renews a claim while its write is under way.
    "replication/log/writes/key_claims.py",
    # Makes test writes that may never end.
    "rs3gw/server/hang_watch.py",
    # Runs whole drills and fail-overs.
    "replication/regions/failover/supervision.py",
    # Notices that this process was suspended.
    "replication/repair/catch_up.py",
}
# Views that read their request themselves: pings, the rate limit of joins, batches and streams.
OWN_VIEWS = {
    "cluster/peer/auth.py",
    "cluster/peer/serving.py",
    "cluster/peer/views.py",
    "cluster/peer/join_requests.py",
    "replication/log/peer_views.py",
    "rs3gw/bodies/peer_views.py",
    "cluster/peer/stream_serving.py",
    "replication/regions/lost_bodies/body_answers.py",
}


def files_with(pattern):
    return {name for name, text in SOURCES.items() if re.search(pattern, text)}


def test_only_the_rpc_package_sends_requests_to_peers():
    with_clients = files_with(
        r"PeerClient|transport\.client\(|reachable_client|(?<!http)\.client\b"
    )
    sending = files_with(r"(?<!connection)(?<!requests)\.request\(")

    assert with_clients & sending == {"cluster/rpc/calls.py"}


def test_callers_of_peers_start_no_threads():
    callers = files_with(r"cluster\.rpc|\w+_endpoints import [A-Z(]|PeerClient")

    assert callers & files_with(r"ThreadPoolExecutor|Thread\(") <= LONG_RUNNING
    assert not files_with(r"FanOut|ask_members")


def test_views_get_their_request_decoded_by_the_endpoint():
    assert files_with(r"peer_body|@signed\(") <= OWN_VIEWS
    assert not files_with(r"request\.peer.*type: ignore")


def declared_endpoints():
    for name in sorted(files_with(r"from cluster\.rpc")):
        module = importlib.import_module(name.removesuffix(".py").replace("/", "."))
        for node in ast.parse(SOURCES[name]).body:
            for target in getattr(node, "targets", [getattr(node, "target", None)]):
                value = getattr(module, getattr(target, "id", ""), None)
                if isinstance(value, Endpoint):
                    yield value


def test_every_declared_endpoint_has_a_route():
    endpoints = list(declared_endpoints())

    assert len(endpoints) > 40
    for endpoint in endpoints:
        assert resolve(re.sub("<.*>", "x", endpoint.path), urlconf="rs3gw.peer_urls")


@pytest.mark.parametrize(
    ("name", "format_"),
    [("gossip.json", membership.GOSSIP.request), ("reply.json", membership.GOSSIP.answer)],
)
def test_gossip_of_protocol_version_1_survives_decoding_and_encoding(name, format_):
    data = (ROOT / "tests/vectors/wire-1" / name).read_bytes()

    assert json.loads(format_.encode(format_.decode(data))) == json.loads(data)


@pytest.mark.parametrize(
    ("endpoint", "request_", "target", "body"),
    [
        (membership.HEARTBEAT, {"incarnation": 3}, "heartbeat", b'{"incarnation":3}'),
        (members.FRONTIER, {}, "frontier", b""),
        (members.FRONTIER, {"highest": "1", "told": 512}, "frontier?highest=1&told=512", b""),
        (members.ENTRIES_BY_DOT, {"dots": [(1, 2)]}, "entries", b'{"dots": [[1, 2]]}'),
        (members.READ_UPLOAD.at("a/b c"), {}, "uploads/a%2Fb%20c", b""),
        (regions.NODE_REPORTS, "eu-west-1", "failover/node", b"eu-west-1"),
    ],
)
def test_requests_have_the_bytes_of_protocol_version_1(endpoint, request_, target, body):
    assert endpoint.encode(request_)[:2] == (f"/_cluster/{target}", body)


@pytest.mark.parametrize(
    ("endpoint", "answer", "body"),
    [
        (members.CLAIM_KEY, True, b"granted"),
        (members.CLAIM_KEY, False, b"held"),
        (members.MERGE_KEY, None, b"joined"),
        (regions.SPACE, None, b""),
        (regions.SPACE, 42, b"42"),
        (regions.READ_ENTRY, None, b""),
        (regions.NODE_LAG, [("photos", None, 60)], b'[["photos", null, 60]]'),
    ],
)
def test_answers_have_the_bytes_of_protocol_version_1(endpoint, answer, body):
    assert (endpoint.answer.encode(answer), endpoint.answer.decode(body)) == (body, answer)
