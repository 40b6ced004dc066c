"""Node-to-node signatures authenticate sender and request, and prevent replay."""

import dataclasses
import os

import pytest

from cluster import request_signing
from rs3gw.common.errors import SignatureError

SECRET = "s" * 40
NOW = 1_800_000_000
REQUEST = request_signing.PeerRequest(
    method="POST",
    target="/_cluster/events?x=1",
    body_sha256=request_signing.body_sha256(b"body"),
    node_id="node-1",
    scope="cluster-a",
    unix_seconds=NOW,
    nonce="n-1",
)


def verify(headers, *, method="POST", target="/_cluster/events?x=1", secret=SECRET, now=NOW):
    return request_signing.verify(
        method=method, target=target, headers=headers, secret=secret, now=now
    )


def test_signed_request_is_verified():
    assert verify(request_signing.sign(REQUEST, SECRET)) == REQUEST


@pytest.mark.parametrize("name", request_signing.HEADERS)
def test_changed_or_missing_header_is_refused(name):
    headers = request_signing.sign(REQUEST, SECRET)
    for other in "#é":
        with pytest.raises(SignatureError):
            verify(headers | {name: headers[name][:-1] + other})
    with pytest.raises(SignatureError):
        verify({key: value for key, value in headers.items() if key != name})


@pytest.mark.parametrize(
    "change", [{"method": "PUT"}, {"target": "/_cluster/leave"}, {"secret": "t" * 40}]
)
def test_signature_is_bound_to_method_target_and_secret(change):
    with pytest.raises(SignatureError):
        verify(request_signing.sign(REQUEST, SECRET), **change)


def test_node_cannot_sign_for_another():
    forged = dataclasses.replace(REQUEST, node_id="node-2")
    headers = request_signing.sign(REQUEST, SECRET) | {request_signing.HEADER_NODE: forged.node_id}
    with pytest.raises(SignatureError):
        verify(headers)


@pytest.mark.parametrize("drift_seconds", [-301, 301])
def test_request_outside_time_window_is_refused(drift_seconds):
    with pytest.raises(SignatureError, match="clock"):
        verify(request_signing.sign(REQUEST, SECRET), now=NOW + drift_seconds)


def test_empty_secret_is_refused():
    with pytest.raises(SignatureError):
        verify(request_signing.sign(REQUEST, SECRET), secret="")


def test_replayed_nonce_is_refused():
    nonces = request_signing.NonceCache()
    assert nonces.use("a")
    assert not nonces.use("a")
    assert nonces.use("b")


def test_recent_nonces_are_remembered_after_the_cache_has_filled_up(monkeypatch):
    monkeypatch.setattr(request_signing.NonceCache, "_RINGS", 2)
    nonces = request_signing.NonceCache()
    assert all(nonces.use(str(number)) for number in range(3000))
    assert not any(nonces.use(str(number)) for number in range(2500, 3000))


@pytest.mark.filterwarnings("ignore:.*fork.*:DeprecationWarning")
def test_nonce_used_in_a_forked_process_is_refused():
    nonces = request_signing.NonceCache()
    if not (pid := os.fork()):
        os._exit(0 if nonces.use("a") else 1)
    assert os.waitpid(pid, 0)[1] == 0
    assert not nonces.use("a")


def test_signature_covers_writer_id_and_epoch():
    named = dataclasses.replace(REQUEST, actor=256, epoch=3)

    assert verify(request_signing.sign(named, SECRET)) == named


@pytest.mark.parametrize(
    ("name", "value"),
    [
        (request_signing.HEADER_ACTOR, "512"),
        (request_signing.HEADER_EPOCH, "4"),
        (request_signing.HEADER_PROOF, "0" * 64),
        (request_signing.HEADER_ACTOR, "a few"),
    ],
)
def test_tampered_writer_id_is_refused(name, value):
    headers = request_signing.sign(dataclasses.replace(REQUEST, actor=256, epoch=3), SECRET)

    with pytest.raises(SignatureError):
        verify(headers | {name: value})


def test_signature_stays_valid_for_older_release_that_ignores_writer_id_headers():
    added = {
        request_signing.HEADER_ACTOR,
        request_signing.HEADER_EPOCH,
        request_signing.HEADER_PROOF,
    }
    headers = request_signing.sign(dataclasses.replace(REQUEST, actor=256, epoch=3), SECRET)

    known = {name: value for name, value in headers.items() if name not in added}

    assert verify(known) == REQUEST
