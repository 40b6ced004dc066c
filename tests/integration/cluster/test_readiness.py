"""A node that cannot serve a write mode leaves the load balancer, unless no node can serve it."""

import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from django.test import RequestFactory

from cluster import conf, selectors
from cluster.core import announced_levels
from cluster.core.node import LABEL_S3_PORT_URL
from cluster.models import Node
from cluster.services import last_seen
from replication.log.core.consistency_and_quorum_sizes import make_consistency
from replication.log.writes import bucket_writes
from rs3gw.common import clock
from rs3gw.monitoring import health_checks
from rs3gw.storage import clock_shards
from tests.helpers.servers import wait_until

OFFER = "x-rs3gw-can-write"


def offer(mode, *, age_seconds=0, region="us-east-1"):
    # The header has whole seconds.
    return f"{region} {mode} {int(clock.now()) + 1 - age_seconds}"


def check(view=health_checks.readiness, passed_on=""):
    return view(RequestFactory().get("/", headers={OFFER: passed_on}))


def becomes(status):
    wait_until(lambda: check().status_code == status, seconds=10, what=f"status {status}")


@pytest.fixture
def s3_port():
    """The S3 port of the other members; `mode` is the best that they serve."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            server.paths.append(self.path)
            self.send_response(200 if server.mode else 503)
            self.send_header("x-rs3gw-region", "us-east-1")
            if server.mode and self.path == "/healthz/quorum":
                self.send_header(OFFER, offer(server.mode))
            self.end_headers()

        def log_message(self, *_):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.mode, server.paths = "", []
        server.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=[0.01], daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture
def region(settings, seeded, ticker):
    """Return a function that makes a region in which this node has lost some of the others."""

    def make(mode, *, nodes=3, lost=2, **columns):
        settings.RS3GW_REPLICATION_MODE = mode
        peers = seeded(*(f"node-{number}" for number in range(2, nodes + 1)))
        for peer in peers[:lost]:
            peer.is_down = True
        ticker.run(25)
        if columns:
            Node.objects.filter(is_self=False).update(**columns)
            selectors.invalidate_cache()
        return peers

    return make


@pytest.mark.parametrize(
    ("mode", "nodes", "lost", "others", "status"),
    [
        ("quorum", 3, 2, "quorum", 503),
        ("quorum", 5, 3, "quorum", 503),
        ("quorum", 3, 1, "sync", 200),
        ("async", 3, 2, "quorum", 200),
        ("sync", 3, 2, "quorum", 200),
        ("sync", 3, 1, "sync", 503),
    ],
)
def test_node_leaves_only_if_others_serve_a_mode_that_it_cannot(
    region, mode, nodes, lost, others, status
):
    region(mode, nodes=nodes, lost=lost)

    assert check().status_code == 200
    assert check(passed_on=offer(others)).status_code == status
    assert check().status_code == 200


def test_old_foreign_or_malformed_offer_does_not_count(region):
    region("quorum")

    # The first was made before this node lost its majority, perhaps by a node that has died since.
    for text in (offer("quorum", age_seconds=3), offer("quorum", region="eu"), "a b c", "x"):
        assert check(passed_on=text).status_code == 200
    assert check(passed_on=offer("quorum", age_seconds=-60)).status_code == 200


@pytest.mark.parametrize("setting", [{"write": "quorum"}, {"read": "quorum"}])
def test_mode_of_one_bucket_counts(region, setting):
    clock_shards.init_clock()
    bucket = bucket_writes.create_bucket(name="careful")
    bucket_writes.save_consistency(bucket=bucket, wanted=make_consistency(**setting))
    region("async")

    assert check(passed_on=offer("quorum")).status_code == 503


def test_cut_off_node_asks_the_others_and_returns_when_they_lose_the_majority(region, s3_port):
    labels = {**announced_levels.own_labels(), LABEL_S3_PORT_URL: s3_port.url}
    region("quorum", metadata=labels)

    s3_port.mode = "quorum"
    becomes(503)
    assert check().content.startswith(b"cut off")
    s3_port.mode = ""
    becomes(200)
    assert check(health_checks.quorum).status_code == 503


def test_members_of_the_last_release_are_asked_whether_they_take_writes(region, s3_port):
    region("quorum", s3_url=s3_port.url, address="127.0.0.1:9001")
    assert check().status_code == 200

    s3_port.mode = "quorum"
    becomes(503)


def test_node_with_a_majority_makes_an_offer_and_asks_nobody(region, s3_port):
    region("quorum", lost=1, s3_url=s3_port.url, metadata=announced_levels.own_labels())

    for view in (health_checks.readiness, health_checks.quorum):
        assert check(view)[OFFER].startswith("us-east-1 quorum ")
    assert not s3_port.paths


def test_node_that_hears_the_others_but_cannot_call_them_has_no_majority(region, ticker, row_of):
    peers = region("quorum", lost=0)
    for peer in peers:
        peer.is_down = True
    for _ in range(12):
        for peer in peers:
            row = row_of(peer.node_id)
            last_seen.record_contact(row.node_id, row.incarnation, row)
        ticker.run(1)

    assert selectors.is_quorum_available()
    assert check(passed_on=offer("quorum")).status_code == 503


def test_node_behind_a_public_url_announces_its_own_port(settings):
    settings.RS3GW_PUBLIC_URL, settings.RS3GW_BIND_ADDR = "https://s3.example.com", "0.0.0.0:9000"

    assert conf.configured_labels()[LABEL_S3_PORT_URL] == "http://node-1:9000"
