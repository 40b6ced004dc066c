"""Requests to a paired region while a client waits: short, and encrypted in both directions."""

import json
import secrets
from collections.abc import Callable, Mapping
from http import HTTPStatus
from typing import Any

from django.http import HttpRequest, HttpResponse

from cluster.errors import PeerError, PeerRefused, PeerUnreachable
from cluster.peer.auth import PeerView, signed
from replication.log import transport
from replication.log.core import frames
from replication.log.peer_views import refuse, sender_of
from replication.models import ReplicationRegion
from replication.regions import pairing_keys, routing
from rs3gw.common import clock, process_state

WAIT_SECONDS = 3.0
# An address that did not answer is skipped for so long, so that not every client waits for it.
SKIP_SECONDS = 5.0
PLAIN_BYTES_MAX = 16 * 2**20
Question = Mapping[str, Any]
_skipped_until: dict[str, float] = process_state.resettable({})


def ask(region: str, path: str, question: Question, wait_seconds: float = WAIT_SECONDS) -> bytes:
    """Return the answer of the first node of a region that gives one; else raise `PeerError`."""
    failure: PeerError = PeerUnreachable(f"{region} does not answer.")
    row = ReplicationRegion.objects.filter(name=region).exclude(sealed_pairing_key="").first()
    if row is None:
        raise failure
    nonce, deadline = secrets.token_hex(), clock.monotonic() + wait_seconds
    body = _encrypt(region, json.dumps({**question, "nonce": nonce}).encode(), path)
    for client in transport.peer_clients(routing.destination_of(row)):
        now = clock.monotonic()
        if not _skipped_until.get(client.address, 0) <= now < deadline:
            continue
        if client.address in _skipped_until:
            # Only this request tests whether the address answers again.
            _skipped_until[client.address] = deadline
        try:
            answer = client.request(
                "POST",
                path,
                body=body,
                content_type=transport.CONTENT_TYPE,
                timeout_seconds=deadline - now,
            )
            _skipped_until.pop(client.address, None)
            return _decrypt(region, answer.body, nonce)
        except PeerRefused as error:
            _skipped_until.pop(client.address, None)
            failure = error
        except (PeerError, frames.BrokenStream):
            _skipped_until[client.address] = clock.monotonic() + SKIP_SECONDS
    raise failure


def answering(answer: Callable[[str, Question], bytes]) -> PeerView:
    """Return the view for `ask`; `answer` gets the region that asks, and its question."""

    @signed(scopes=("pair",))
    def view(request: HttpRequest) -> HttpResponse:
        region = sender_of(request).region
        try:
            question = json.loads(_decrypt(region, request.peer_body, request.path))  # type: ignore[attr-defined]
            data = _encrypt(region, answer(region, question), str(question["nonce"]))
        except (frames.BrokenStream, ValueError, KeyError, TypeError, RecursionError):
            return refuse(
                HTTPStatus.BAD_REQUEST, "MalformedRequest", "Send an encrypted JSON object."
            )
        return HttpResponse(data, content_type=transport.CONTENT_TYPE)

    return view


def _encrypt(region: str, data: bytes, about: str) -> bytes:
    return b"".join(
        transport.Coding(secret=pairing_keys.signing_secret(region)).encode([data], about)
    )


def _decrypt(region: str, data: bytes, about: str) -> bytes:
    keys = map(frames.LinkKey.of, pairing_keys.accepted_secrets(region))
    plain = bytearray()
    for chunk in frames.decode([data], about=about, keys=keys, needs_key=True):
        plain += chunk
        if len(plain) > PLAIN_BYTES_MAX:
            raise frames.BrokenStream("it is too long")
    return bytes(plain)
