"""One node of a region creates the first access key; joining nodes create none."""

import json

import pytest
from django.contrib.auth.models import User

from cluster import conf
from cluster.models import Node
from cluster.transport import PeerClient, PeerResponse, PeerUnreachable
from rs3gw.common import clock, identity, process_state
from rs3gw.s3.models import AccessKey
from rs3gw.start import first_login
from rs3gw.start.starting import StartRefused
from tests.helpers import starts

KEY = {"scope": "access_key", "name": "AKREGION", "value": {"is_enabled": True}}


@pytest.fixture
def seeds(db, settings, monkeypatch):
    """Responses of the nodes at two seed addresses; the others do not respond."""
    settings.RS3GW_CLUSTER_ENABLED = True
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = "b:9001"
    settings.RS3GW_CLUSTER_SEED_NODES = ["b:9001", "c:9001", "d:9001"]
    settings.RS3GW_INIT_ACCESS_KEY = settings.RS3GW_INIT_SECRET_KEY = ""
    AccessKey.objects.all().delete()
    Node.objects.all().delete()
    known = {}

    def request(client, method, path, **_):
        assert (method, path) == ("GET", "/_cluster/registers")
        if client.address not in known:
            raise PeerUnreachable(f"{client.address} does not answer")
        return PeerResponse(200, None, json.dumps({"registers": known[client.address]}).encode())

    monkeypatch.setattr(PeerClient, "request", request)
    process_state.reset()
    yield known
    process_state.reset()


def test_joining_node_reports_existing_access_keys_instead_of_creating_one(seeds, settings):
    settings.RS3GW_INIT_ACCESS_KEY = "AKOFMYOWN"
    seeds["d:9001"] = [{**KEY, "is_deleted": False}]
    made = starts.initialise()

    assert not made.key.access_key and not AccessKey.objects.exists()
    assert "work on this node too: AKREGION." in made.key.keys_of_region


def test_restarted_node_creates_no_second_access_key(seeds, settings):
    made = starts.initialise()
    settings.RS3GW_INIT_ACCESS_KEY = "AKANOTHER"

    assert (
        f"work on this node too: {made.key.access_key}." in starts.initialise().key.keys_of_region
    )
    assert AccessKey.objects.count() == 1


def test_initial_access_key_deleted_on_peer_is_not_recreated(seeds):
    seeds["c:9001"] = [{**KEY, "is_deleted": True}]

    assert "none is enabled" in starts.initialise().key.keys_of_region


@pytest.mark.parametrize(("address", "makes"), [("b:9001", True), ("e:9001", False)])
def test_only_first_node_of_new_cluster_creates_initial_access_key(seeds, settings, address, makes):
    settings.RS3GW_CLUSTER_ADVERTISE_ADDR = address
    conf.clear_cache()
    seeds["c:9001"] = []
    made = starts.initialise()

    assert bool(made.key.access_key) == AccessKey.objects.exists() == makes
    assert ("created by its node at b:9001" in made.key.keys_of_region) != makes


def test_standalone_node_creates_initial_access_key(seeds, settings):
    settings.RS3GW_CLUSTER_SEED_NODES = []
    conf.clear_cache()

    assert starts.initialise().key.access_key


def test_cluster_member_without_seeds_creates_no_initial_access_key(seeds, settings):
    settings.RS3GW_CLUSTER_SEED_NODES = []
    conf.clear_cache()
    now = clock.utcnow()
    Node.objects.create(node_id="other", address="c:9001", last_seen=now, state_changed_at=now)
    made = starts.initialise()

    assert made.key.keys_of_region.endswith("work on this node too.")
    assert not made.key.access_key


def test_member_with_empty_disk_refuses_to_start_standalone(db, settings, monkeypatch, tmp_path):
    monkeypatch.delenv("RS3GW_CLUSTER_ENABLED", raising=False)
    monkeypatch.setenv("RS3GW_CLUSTER_ADVERTISE_ADDR", "node-4.internal:9001")
    settings.RS3GW_CLUSTER_ENABLED = False
    settings.RS3GW_DATA_DIR = tmp_path / "new-disk"

    with pytest.raises(StartRefused, match="needs a new token:\n  rs3gw join"):
        starts.initialise()
    assert not identity.path().exists()


def test_admin_replicated_during_startup_is_kept(db, settings, monkeypatch):
    settings.RS3GW_INIT_ADMIN_USER, settings.RS3GW_INIT_ADMIN_PASSWORD = "ann", "a long password"

    def hash_while_the_user_arrives(*_):
        User.objects.create(username="ann", password="of the region")
        return "of this node"

    monkeypatch.setattr(first_login, "make_password", hash_while_the_user_arrives)

    assert starts.initialise().admin_user == ""
    assert User.objects.get().password == "of the region"
