"""A failed request to a real cluster port names its cause, and gives no advice for another."""

import re
import socket
from types import SimpleNamespace

import pytest

from cluster import transport
from cluster.core.diagnoses import Cause, Link, of_handshake
from cluster.errors import PeerError, PeerRefused
from cluster.services import member_failures
from cluster.transport import PeerClient
from replication.core.failure_causes import explain_with_fix
from replication.log.sending import link_breakers
from rs3gw.common import clock
from rs3gw.server.tls import Certificate
from tests.integration.cluster import tls_ports
from tests.integration.cluster.tls_ports import PING, Region

listen, region, use = tls_ports.listen, tls_ports.region, tls_ports.use
PAIRED = {"scope": "pair:eu-west-1", "secret": "p" * 40}


def failure(cause, address, path=PING, **options):
    with pytest.raises(PeerError) as raised:
        PeerClient(address, **options).request("GET", path, timeout_seconds=30)
    error = raised.value
    assert error.cause is cause and error.advice
    on_lane = explain_with_fix(link_breakers.classify_error(error), error.message)
    for text in (error.message, on_lane):
        assert {one for one in Cause if re.search(rf"\b{one}", text.lower())} == {cause}
    return error.message


def with_certificate(listen, folder):
    return listen(Certificate(str(folder / "tls.crt"), str(folder / "tls.key")))


def test_closed_port_is_a_network_error():
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert "refused" in failure(Cause.NETWORK, f"127.0.0.1:{closed.getsockname()[1]}")


def test_tls_on_one_side_only_is_named(listen, region, use):
    plain, encrypted = listen(), with_certificate(listen, region.issue("node-2"))

    assert "accepts only TLS" in failure(Cause.TLS, f"127.0.0.1:{encrypted}")
    assert "drop https://" in failure(Cause.TLS, f"https://127.0.0.1:{plain}", **PAIRED)
    use("require")
    assert "does not speak TLS" in failure(Cause.TLS, f"127.0.0.1:{plain}")


def test_fault_of_peers_certificate_is_named(listen, region, use, tmp_path):
    expired = with_certificate(listen, region.issue("node-2", days=1, age_days=3))
    strange = with_certificate(listen, Region(tmp_path / "other").issue("node-2"))
    use("require")

    assert "has expired" in failure(Cause.TLS, f"127.0.0.1:{expired}")
    assert "RS3GW_CLUSTER_TLS_DIR" in failure(Cause.TLS, f"127.0.0.1:{strange}")
    assert "RS3GW_REGION_CA" in failure(Cause.TLS, f"https://127.0.0.1:{strange}", **PAIRED)


def test_certificate_for_another_name_is_named(listen, region, settings, monkeypatch):
    monkeypatch.setattr(tls_ports, "HOSTS", ["other.test"])
    folder = region.issue("node-2")
    settings.RS3GW_REGION_CA = str(folder / "ca.crt")
    address = f"https://127.0.0.1:{with_certificate(listen, folder)}"

    assert "for another name" in failure(Cause.TLS, address, **PAIRED)


def test_missing_own_certificate_is_named(listen, region, use):
    use("require")
    asks_for_none = with_certificate(listen, region.issue("node-2"))

    assert "no certificate" in failure(Cause.TLS, f"127.0.0.1:{asks_for_none}")


@pytest.mark.parametrize(
    ("alert", "words"),
    [("SSLV3_ALERT_CERTIFICATE_EXPIRED", "expired"), ("TLSV1_ALERT_UNKNOWN_CA", "authority")],
)
def test_refusal_of_own_certificate_is_named(alert, words):
    found = of_handshake(alert, Link.MEMBER).found

    assert "this node's TLS certificate" in found and words in found


def test_key_version_and_clock_are_told_apart(listen, monkeypatch):
    address = f"127.0.0.1:{listen()}"

    assert "RS3GW_CLUSTER_SECRET" in failure(Cause.KEY, address, secret="x" * 64)
    assert "pairing key" in failure(Cause.KEY, address, **PAIRED)
    assert "new token" in failure(Cause.KEY, address, scope="invite:1", secret="x")
    assert "Upgrade" in failure(Cause.VERSION, address, "/_cluster/of-a-later-release")
    ahead = SimpleNamespace(now=lambda: clock.now() + 3600, monotonic=clock.monotonic)
    monkeypatch.setattr(transport, "clock", ahead)
    assert "s behind this node's" in failure(Cause.CLOCK, address)


@pytest.mark.parametrize(
    ("status", "body", "cause"),
    [
        (400, b"<html>A plain request came to an HTTPS port", Cause.TLS),
        (400, b"<?xml version='1.0'?><Error>", Cause.NETWORK),
        (502, b"", Cause.NETWORK),
        (404, b'{"code": "BodyMissing", "message": "Not here."}', None),
        (401, b'{"code": "NotAPeer", "message": "This request was already received."}', None),
        (500, b"[\xff", None),
    ],
)
def test_other_answers_get_only_a_cause_that_they_show(status, body, cause):
    assert PeerRefused("node-2", status, body).cause is cause


def test_cut_off_member_is_logged_once_and_forgotten_when_it_answers(settings, tmp_path, caplog):
    settings.RS3GW_DATA_DIR = tmp_path
    peers = [SimpleNamespace(node_id="node-2", address="a:1")]
    for seconds in (400, 401):
        facts = b'{"fault": "clock", "ahead_seconds": %d}' % seconds
        body = b'{"code": "NotAPeer", "message": "Refused.", "facts": %s}' % facts
        member_failures.record(peers, {"a:1": PeerRefused("a:1", 401, body)})
    assert member_failures.read_all()["node-2"].cause == "clock"
    assert caplog.text.count("node-2 is cut off by a wrong clock") == 1

    member_failures.record(peers, {})

    assert member_failures.read_all() == {}
