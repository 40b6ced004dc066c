"""An interrupted transfer of a large body resumes where it stopped."""

import hashlib

import pytest
from django.test import Client

from cluster.request_signing import UNSIGNED_BODY
from cluster.transport import PeerRefused, PeerResponse
from replication.log.sending import event_transport, throttling
from replication.models import Lane
from rs3gw.storage import blobs
from tests.integration.cluster.peer_caller import PeerCaller

BODY = bytes(range(256)) * 16_384
SHA256 = hashlib.sha256(BODY).hexdigest()


class Stream:
    """What a server reads of a request whose sender may leave in the middle."""

    def __init__(self, chunks):
        self.chunks = iter(chunks)
        self.failure = None

    def read(self, size=-1):
        try:
            return next(self.chunks, b"")
        except Exception as error:
            self.failure = error
            raise ConnectionResetError from error

    # Django wants it to be there.
    readline = read


class Wire:
    """Brings requests to the peer views of this process, as a connection would."""

    name = "there"

    def __init__(self, secret):
        self.caller = PeerCaller("node-2", secret)
        self.sent = []

    def request(self, method, path, *, body=b"", **_):
        return self._answer(self.caller.send(method, path, body))

    def send_stream(self, method, path, chunks, size_bytes, **_):
        stream = Stream(chunks)
        self.sent.append((path.partition("?")[2], size_bytes))
        headers = self.caller.headers(method, path, body_sha256=UNSIGNED_BODY)
        try:
            answer = Client().generic(method, path, headers=headers, **{"wsgi.input": stream})
        except ConnectionResetError:
            raise stream.failure from None
        return self._answer(answer)

    @staticmethod
    def _answer(answer):
        if answer.status_code >= 400:
            raise PeerRefused("peer", answer.status_code, answer.content)
        return PeerResponse(answer.status_code, answer.headers, answer.content)


@pytest.fixture
def wire(region, settings, monkeypatch):
    settings.ROOT_URLCONF = "rs3gw.peer_urls"

    def read(sha256, size_bytes, start, length):
        for first in range(start, start + length, 65_536):
            yield BODY[first : min(first + 65_536, start + length)]

    monkeypatch.setattr(event_transport, "read_body_range", read)
    return Wire(settings.RS3GW_CLUSTER_SECRET)


def send(wire, lane, pieces):
    """Send the body in a turn that ends after so many pieces."""
    left = iter(range(pieces))
    sending = throttling.Flow(lane, None, lambda: next(left, None) is None)
    with throttling.use_flow(sending):
        return event_transport.send_bodies(wire, [(SHA256, len(BODY))], must_take=[SHA256])


def test_interrupted_transfer_resumes_at_last_offset(wire):
    lane = Lane.objects.create(destination_kind="member", destination="node-2")
    for _ in range(2):
        with pytest.raises(throttling.TransferInterrupted):
            send(wire, lane, 10)
    assert not blobs.has_file(SHA256)

    send(wire, lane, 1000)

    assert blobs.file_path(SHA256).read_bytes() == BODY
    step = 10 * 65_536
    assert wire.sent == [
        (f"from=0&size={len(BODY)}", len(BODY)),
        (f"from={step}&size={len(BODY)}", len(BODY) - step),
        (f"from={2 * step}&size={len(BODY)}", len(BODY) - 2 * step),
    ]


def test_synchronous_write_sends_body_whole_and_unthrottled(wire):
    event_transport.send_bodies(wire, [(SHA256, len(BODY))], must_take=[SHA256])
    assert wire.sent == [("", len(BODY))]
    assert blobs.file_path(SHA256).read_bytes() == BODY
