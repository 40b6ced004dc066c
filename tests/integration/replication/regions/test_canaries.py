"""Canaries to members, and the sync status of a destination."""

import hashlib

import pytest

from cluster import transport as cluster_transport
from cluster.request_signing import body_sha256
from replication.log.senders import Route
from replication.log.sending import lane_routes, lanes
from replication.log.sending.event_transport import PeerSender
from replication.models import Comparison, JobState, LinkCanary
from replication.regions.sync_status import canaries
from replication.regions.sync_status.core.in_sync import Evidence, EvidenceAgeLimits, evaluate_sync
from rs3gw.common import clock
from rs3gw.storage import write_health
from rs3gw.storage.disks import blobs
from rs3gw.storage.errors import StorageFull
from rs3gw.storage.models import BodyLocation
from tests.integration.cluster.peer_caller import PeerCaller


class Peer:
    """A peer that answers the hash of what it was sent, or of something else."""

    name = "there"

    def __init__(self, spoils=b""):
        self.spoils = spoils

    def request(self, method, path, *, body=b"", **_):
        digest = hashlib.sha256(body + self.spoils).hexdigest().encode()
        return cluster_transport.PeerResponse(status=200, headers=None, body=digest)


@pytest.fixture
def member(region, monkeypatch):
    region.add("node-2", 5 << 8)
    lanes.ensure_lanes()

    def answer(client):
        route = Route(connect=lambda: PeerSender(client), select=lambda entry: None)
        monkeypatch.setattr(lane_routes, "route_of", lambda lane: route)

    return answer


def test_member_is_in_sync_after_canary_and_comparison_succeed(member):
    member(Peer())
    assert len(canaries.link_statuses()[0].truth.notes) == 2
    assert canaries.send_canaries() == 1
    Comparison.objects.create(
        peer="node-2",
        state=JobState.DONE,
        created_at=clock.utcnow(),
        finished_at=clock.utcnow(),
    )
    (link,) = canaries.link_statuses()
    assert (link.destination, link.truth.notes) == ("node-2", ())
    assert link.truth.is_in_sync


def link_with(**backlog):
    evidence = Evidence(compared_age_seconds=1, is_equal=True, canary_age_seconds=1, **backlog)
    truth = evaluate_sync(evidence, EvidenceAgeLimits(compared_seconds=60, canary_seconds=60))
    return canaries.LinkSyncStatus(kind="region", destination="eu", evidence=evidence, truth=truth)


@pytest.mark.parametrize(("age_seconds", "is_in_sync"), [(0.1, True), (60, False)])
@pytest.mark.django_db
def test_sync_status_gives_grace_period_only_to_recent_pending_changes(
    monkeypatch, age_seconds, is_in_sync
):
    reports = iter([[link_with(waiting=1, waiting_seconds=age_seconds)], [link_with()]])
    monkeypatch.setattr(canaries, "link_statuses", lambda: next(reports))
    assert [link.truth.is_in_sync for link in canaries.link_statuses_after_grace()] == [is_in_sync]


@pytest.mark.django_db
def test_link_that_never_drains_is_reported_after_a_short_wait(monkeypatch):
    monkeypatch.setattr(canaries, "GRACE_SECONDS", 0.3)
    monkeypatch.setattr(
        canaries, "link_statuses", lambda: [link_with(waiting=1, waiting_seconds=0.1)]
    )
    assert not canaries.link_statuses_after_grace()[0].truth.is_in_sync


def test_corrupted_canary_is_reported(member):
    member(Peer(spoils=b"!"))
    assert canaries.send_canaries() == 0
    assert "not what was written" in LinkCanary.objects.get().error


@pytest.mark.parametrize("size_bytes", [10, 40_000])
def test_canary_endpoint_returns_hash_of_data_read_back(region, settings, size_bytes):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    data = b"c" * size_bytes
    peer = PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)

    assert peer.send("POST", "/_cluster/canary", data).content.decode() == body_sha256(data)
    assert int(peer.send("GET", "/_cluster/space").content) > 0


def test_canary_leaves_nothing_and_spares_a_body_with_its_bytes(db, settings, tmp_path):
    settings.RS3GW_DATA_DIR = tmp_path
    data = b"c" * 40_000
    blobs.stage([data]).install()

    assert write_health.write_and_read_back(data)

    assert [path.read_bytes() for path in tmp_path.glob("blobs/*/*")] == [data]
    assert BodyLocation.objects.count() == 1


def test_canary_fails_if_no_body_can_be_moved_into_place(db, settings, tmp_path):
    settings.RS3GW_DATA_DIR = tmp_path
    (tmp_path / "blobs").write_text("not a folder")

    with pytest.raises(StorageFull):
        write_health.write_and_read_back(b"c" * 40_000)
