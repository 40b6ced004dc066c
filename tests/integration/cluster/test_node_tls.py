"""TLS on the cluster port: client and server certificate checks."""

import http.client
import ssl
from functools import partial
from types import SimpleNamespace

import pytest

from cluster import certificates, connections
from cluster.certificate_proofs import OWN_FINGERPRINT
from cluster.transport import PeerClient, PeerUnreachable
from replication.models import ReplicationRegion
from rs3gw.common import clock
from rs3gw.common.crypto import secretbox
from rs3gw.server.tls import Certificate, TlsChannel
from tests.integration.cluster import tls_ports
from tests.integration.cluster.peer_caller import PeerCaller
from tests.integration.cluster.tls_ports import PING, Region

listen, region, use = tls_ports.listen, tls_ports.region, tls_ports.use


def client_of(folder, *, shows_certificate=True):
    """Return what a node with these files, or with the authority alone, encrypts with."""
    context = ssl.create_default_context(cafile=folder / "ca.crt")
    if shows_certificate:
        context.load_cert_chain(folder / "tls.crt", folder / "tls.key")
    return context


@pytest.fixture
def caller(settings):
    return PeerCaller("node-2", settings.RS3GW_CLUSTER_SECRET)


def send_ping(port, headers, context=None):
    """Send a signed ping as another node does; return status and text of the answer."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    if context is not None:
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=10, context=context)
    try:
        connection.request("GET", PING, headers=headers)
        answer = connection.getresponse()
        return answer.status, answer.read().decode()
    finally:
        connection.close()


def test_required_tls_demands_matching_member_certificate(region, use, listen, caller):
    use("require")
    port = listen()
    own, other = region.issue("node-2"), region.issue("node-3")
    abroad = region.issue("node-4", region="eu-west-1")

    def signed():
        return caller.headers("GET", PING)

    assert send_ping(port, signed(), client_of(own)) == (200, '{"node_id": "node-1"}')
    assert send_ping(port, signed())[0] == 400, "a plain connection"
    for folder, shows, whose in (
        (own, False, "no certificate"),
        (other, True, "the certificate of node-3"),
        (abroad, True, "no certificate of a node"),
    ):
        status, text = send_ping(port, signed(), client_of(folder, shows_certificate=shows))
        assert (status, "WrongCertificate" in text, whose in text) == (401, True, True)
    assert send_ping(port, {}, client_of(own))[0] == 401, "a certificate replaces no signature"


def test_expired_or_untrusted_certificate_fails_handshake(region, use, listen, caller, tmp_path):
    use("require")
    port = listen()
    ended = client_of(region.issue("node-2", days=1, age_days=3))
    stranger = client_of(Region(tmp_path / "other").issue("node-2"))
    stranger.load_verify_locations(region.directory / "node-1" / "ca.crt")

    for context, why in ((ended, "expired"), (stranger, "unknown ca")):
        with pytest.raises(ssl.SSLError, match=why):
            send_ping(port, caller.headers("GET", PING), context)


def test_client_verifies_peer_identity_and_resumes_tls_session(use, listen):
    use("require")
    address = f"127.0.0.1:{listen()}"

    assert PeerClient(address, node_id="node-1").request("GET", PING).status == 200
    with pytest.raises(PeerUnreachable, match="the certificate of node-1, not of node-2"):
        PeerClient(address, node_id="node-2").request("GET", PING)
    again = connections.connect(address, is_member=True, timeout_seconds=5)
    assert again.sock.session_reused
    assert again.node_id == "node-1"
    again.close()


def test_client_refuses_untrusted_and_plaintext_servers(use, listen, tmp_path):
    plain = f"127.0.0.1:{listen()}"
    folder = Region(tmp_path / "other").issue("node-2")
    strange = f"127.0.0.1:{listen(Certificate(str(folder / 'tls.crt'), str(folder / 'tls.key')))}"
    use("require")

    with pytest.raises(PeerUnreachable, match="not trusted here"):
        PeerClient(strange).request("GET", PING)
    with pytest.raises(PeerUnreachable):
        PeerClient(plain).request("GET", PING)


def test_optional_tls_accepts_both_tls_and_plaintext(region, use, listen, caller, settings):
    plain = f"127.0.0.1:{listen()}"
    use("optional")
    port = listen()

    assert send_ping(port, caller.headers("GET", PING))[0] == 200
    assert send_ping(port, caller.headers("GET", PING), client_of(region.issue("node-2")))[0] == 200
    other = client_of(region.issue("node-3"))
    assert send_ping(port, caller.headers("GET", PING), other)[0] == 401, "it lies"
    assert PeerClient(plain).request("GET", PING).status == 200
    assert PeerClient(f"127.0.0.1:{port}").request("GET", PING).status == 200
    found = connections.connect(f"127.0.0.1:{port}", is_member=True, timeout_seconds=5)
    assert found.node_id == "node-1", "encrypted where both can"
    found.close()


def test_remote_region_needs_our_ca_but_no_client_certificate(
    region, use, listen, settings, monkeypatch
):
    from cluster.peer import auth

    monkeypatch.setitem(auth._resolvers, "pair", lambda name: ["p" * 40])
    use("require")
    address = certificates.address_for_regions(f"127.0.0.1:{listen()}")
    far = PeerClient(address, scope="pair:eu-west-1", secret="p" * 40)

    assert address.startswith("https://")
    with pytest.raises(PeerUnreachable, match="RS3GW_REGION_CA"):
        far.request("GET", PING)
    settings.RS3GW_REGION_CA = str(region.directory / "node-1" / "ca.crt")
    assert far.request("GET", PING).status == 200


def test_region_without_tls_goes_on_when_the_other_requires_it(use, listen, settings):
    use("require")
    tls = certificates.node_tls().get()
    environ = {OWN_FINGERPRINT: tls.fingerprint}
    port = listen(
        SimpleNamespace(channel=partial(TlsChannel, context=tls.serving, tls_environ=environ))
    )
    settings.RS3GW_CLUSTER_TLS = "off"
    sealed = secretbox.seal(b"p" * 40, purpose="pairing")
    ReplicationRegion.objects.create(name="eu-west-1", sealed_pairing_key=sealed)

    far = PeerClient(f"127.0.0.1:{port}", scope="pair:eu-west-1", secret="p" * 40)

    assert far.request("GET", PING, timeout_seconds=60).status == 200


def test_only_valid_renewed_certificate_is_reloaded(region, use, listen):
    use("require")
    port = listen()

    def served():
        context = client_of(region.directory / "node-1", shows_certificate=False)
        connection = http.client.HTTPSConnection("127.0.0.1", port, timeout=10, context=context)
        connection.connect()
        found = connection.sock.getpeercert()["serialNumber"]
        connection.close()
        return found

    first = served()
    folder = region.issue("node-1", days=5)
    certificates.node_tls().reload()
    second = served()
    assert second != first
    assert "expires in 5 days" in certificates.expiry_warning()

    (folder / "tls.key").write_text("nonsense")
    certificates.node_tls().reload()
    assert served() == second


def test_nodes_stay_connected_during_ca_rotation(region, use, listen, caller):
    before = client_of(region.issue("node-2"))
    use("require")
    old = listen()
    region.authority = region.authority.rotated(clock.utcnow())
    after = client_of(region.issue("node-2"))

    # The port trusts the old authority only; then it has a new certificate, and clients have not.
    assert send_ping(old, caller.headers("GET", PING), after)[0] == 200
    use("require")
    new = listen()
    assert send_ping(new, caller.headers("GET", PING), before)[0] == 200
    assert send_ping(new, caller.headers("GET", PING), after)[0] == 200

    region.authority = region.authority.without_former()
    use("require")
    with pytest.raises(ssl.SSLError):
        send_ping(listen(), caller.headers("GET", PING), before)
    assert send_ping(listen(), caller.headers("GET", PING), after)[0] == 200
