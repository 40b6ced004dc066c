"""Two regions are paired: both ends are this node, one after the other."""

import json
from dataclasses import replace

import pytest

from cluster import transport as cluster_transport
from replication.log.core.batch_encoding import Batch
from replication.log.errors import ControlError
from replication.log.event_log import read_after
from replication.log.receiving.applier import Sender, apply_batch
from replication.models import PairingInvite, RegionPairing, ReplicationRegion
from replication.models.register import Register
from replication.regions.agreed import pairing_keys, secrets_between_regions
from replication.regions.connections import connecting, pairing
from replication.regions.core.pairing_tokens import PairingToken
from replication.regions.region_endpoints import SHARES
from replication.regions.sending import region_routes
from replication.regions.sharing import share_agreements
from rs3gw.common import clock
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.models import AccessKey
from tests.helpers.answers import peers_answer
from tests.integration.cluster.peer_caller import PeerCaller

HERE, THERE = "us-east-1", "eu-west-1"
pytestmark = pytest.mark.usefixtures("region")


@pytest.fixture
def wire(settings, monkeypatch):
    """Let requests of `there` be answered by this node as `here`."""
    settings.ROOT_URLCONF = "rs3gw.peer_urls"

    class Client:
        def __init__(self, address, *, scope, secret, **_):
            self.name, self.scope, self.secret = address, scope, secret

        def request(self, method, path, *, body=b"", **_):
            settings.RS3GW_REGION = HERE
            try:
                caller = PeerCaller("far-1", self.secret)
                headers = caller.headers(method, path, body, scope=self.scope)
                answer = caller.send(method, path, body, headers)
            finally:
                settings.RS3GW_REGION = THERE
            if answer.status_code >= 400:
                raise cluster_transport.PeerRefused(
                    "127.0.0.2:9", answer.status_code, answer.content
                )
            return cluster_transport.PeerResponse(answer.status_code, None, answer.content)

    monkeypatch.setattr(cluster_transport, "PeerClient", Client)


def pair(settings):
    """Invite here, join from there; return the token."""
    token = pairing.invite_region(author="olga")
    settings.RS3GW_REGION = THERE
    try:
        pairing.join_region(token)
    finally:
        settings.RS3GW_REGION = HERE
    return token


def test_pairing_registers_both_regions_with_shared_key(wire, settings):
    pair(settings)
    keys = {
        row.name: pairing_keys.load_keys(row.name).current
        for row in ReplicationRegion.objects.all()
    }
    assert set(keys) == {HERE, THERE}
    assert keys[HERE] == keys[THERE] != ""
    assert PairingInvite.objects.get().used_by == THERE


def test_invite_token_is_single_use_and_expires(wire, settings):
    token = pair(settings)
    settings.RS3GW_REGION = THERE
    with pytest.raises(ControlError, match="refuses"):
        pairing.join_region(token)
    settings.RS3GW_REGION = HERE
    with pytest.raises(ControlError, match="created here"):
        pairing.join_region(token)
    late = PairingToken.from_text(pairing.invite_region(expires_seconds=60))
    assert pairing.invite_secrets(late.invite_id)
    PairingInvite.objects.update(expires_at=clock.utcnow())
    assert not pairing.invite_secrets(late.invite_id)


def test_key_rotation_accepts_old_and_new_key(wire, settings, monkeypatch):
    pair(settings)
    old = pairing_keys.signing_secret(THERE)
    pairing.accept_next_key(THERE, "n" * 43)
    assert pairing_keys.signing_secret(THERE) == old
    assert set(pairing_keys.accepted_secrets(THERE)) == {old, "n" * 43}
    later_ms = clock.now_ms() + pairing.SWITCH_AFTER_MS
    monkeypatch.setattr(clock, "now_ms", lambda: later_ms)
    assert pairing_keys.signing_secret(THERE) == "n" * 43
    assert old in pairing_keys.accepted_secrets(THERE)


def test_users_are_shared_only_when_both_regions_agree(wire, settings, monkeypatch):
    pair(settings)
    there = ReplicationRegion.objects.get(name=THERE)
    key, secret = access_keys.create_access_key(name="app")
    position = read_after(0, 0, 1000)[-1].position
    peers_answer(monkeypatch, SHARES.path, lambda *_: {"shares": {"users": 1}})
    share_agreements.share_with_region(there, ["users"])
    select = region_routes._region_selector([], THERE, pairing_keys.agreed_shares(THERE))
    sent = [parcel for parcel in map(select, read_after(0, position, 100)) if parcel is not None]
    keys = [parcel.event for parcel in sent if parcel.event.payload["scope"] == "access_key"]
    (event,) = [
        secrets_between_regions.seal_for_region(e, pairing_keys.signing_secret(THERE)) for e in keys
    ]
    AccessKey.objects.all().delete()
    Register.objects.filter(scope="access_key").delete()
    assert receive(settings, event) == "retry"
    shared = {"shares": {"users": 1}, "their_shares": {"users": 1}}
    RegionPairing.objects.update_or_create(region=HERE, defaults=shared)
    assert receive(settings, event) == "applied"
    assert (
        access_keys.decrypt_secret(AccessKey.objects.get(access_key_id=key.access_key_id)) == secret
    )


def receive(settings, event):
    """Take in an event there, as the other region would."""
    arriving = replace(event, actor=event.actor ^ (1 << 40))
    batch = Batch(sender_node="n", sender_region=HERE, cluster_id="c", events=(arriving,))
    settings.RS3GW_REGION = THERE
    try:
        (result,) = apply_batch(batch, Sender(node_id="n", region=HERE))
    finally:
        settings.RS3GW_REGION = HERE
    return result.code


def test_pairing_request_without_valid_invite_returns_401(wire, settings):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"
    stranger = PeerCaller("far-1", "s" * 43)
    body = json.dumps({"region": THERE, "endpoints": ["127.0.0.2:9"]}).encode()
    headers = stranger.headers("POST", "/_cluster/pair", body, scope="invite:0")
    assert stranger.send("POST", "/_cluster/pair", body, headers).status_code == 401


def test_connection_test_does_not_consume_invite_token(wire, settings):
    wish = connecting.RegionDraft(token=pairing.invite_region())
    settings.RS3GW_REGION = THERE
    (found,) = connecting.check_draft(wish)
    assert (found.name, found.verdict) == ("invitation", "ok")
    assert connecting.add_region(wish, author="olga").name == HERE
    assert connecting.check_draft(wish)[0].verdict == "failed"
