"""Requests to a paired region while a client waits: short, and encrypted in both directions."""

import secrets
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from cluster.errors import PeerUnreachable
from cluster.peer.serving import Caller, Handler, reject_parse_errors, serve
from cluster.rpc import JSON_OBJECT, Endpoint, Format, PeerGroup, bytes_of, call, start_calls
from cluster.rpc.calls import PendingCalls
from replication.log.sending import event_transport
from replication.models import ReplicationRegion
from replication.regions.agreed import pairing_keys
from replication.regions.sending import region_routes
from rs3gw.bodies.core import encrypted_streams
from rs3gw.bodies.transfers.stream_encoding import StreamEncoding

# An unreachable address is skipped for this long, so that not every client waits for it.
SKIP_SECONDS = 5.0
PLAIN_BYTES_MAX = 16 * 2**20
_ENCRYPTED = bytes_of(event_transport.CONTENT_TYPE)


def call_region[Request: Mapping[str, Any], Answer](
    region: str,
    endpoint: Endpoint[Request, Answer],
    request: Request,
    timeout_seconds: float | None = None,
) -> Answer:
    """Return the response of the first reachable node of a region; else raise `PeerError`."""
    group = region_peer_group(region)
    if not group.clients:
        raise PeerUnreachable(f"{region} does not answer.")
    return call(
        group, encrypted_endpoint(region, endpoint), request, timeout_seconds=timeout_seconds
    )


def start_call[Request: Mapping[str, Any], Answer](
    region: str,
    endpoint: Endpoint[Request, Answer],
    request: Request,
    on_answer: Callable[[str, Answer], None],
) -> PendingCalls[Answer]:
    """Like `call_region`, but in the background."""
    requests = [(region_peer_group(region), request)]
    return start_calls(encrypted_endpoint(region, endpoint), requests, on_answer=on_answer)


def region_peer_group(region: str) -> PeerGroup:
    row = ReplicationRegion.objects.filter(name=region).exclude(sealed_pairing_key="").first()
    if row is None:
        return PeerGroup(region, ())
    return event_transport.peer_group(
        region_routes.region_destination(row), skip_seconds=SKIP_SECONDS
    )


def encrypted_endpoint[Request: Mapping[str, Any], Answer](
    region: str, endpoint: Endpoint[Request, Answer]
) -> Endpoint[Request, Answer]:
    """Return an endpoint for one call: the response is bound to a nonce in the request."""
    nonce, plain = secrets.token_hex(), endpoint.answer
    # Read here, so that the thread of the request needs no connection to the database.
    accepted = pairing_keys.accepted_secrets(region)

    def encode(request: Request) -> bytes:
        return _encrypt(region, JSON_OBJECT.encode({**request, "nonce": nonce}), endpoint.path)

    return replace(
        endpoint,
        request=replace(
            _request_format(endpoint), encode=encode, content_type=event_transport.CONTENT_TYPE
        ),
        answer=replace(plain, decode=lambda data: plain.decode(_decrypt(accepted, data, nonce))),
    )


def _request_format[Request: Mapping[str, Any]](
    endpoint: Endpoint[Request, Any],
) -> Format[Request]:
    assert isinstance(endpoint.request, Format), "A query string cannot be encrypted."
    return endpoint.request


def serve_encrypted[Request: Mapping[str, Any], Answer](
    endpoint: Endpoint[Request, Answer],
) -> Callable[[Callable[[str, Request], Answer]], Handler[bytes, bytes]]:
    """Declare the handler for `call_region`; it gets the calling region and the request."""
    on_wire = Endpoint(
        endpoint.method,
        endpoint.path,
        request=_ENCRYPTED,
        answer=_ENCRYPTED,
        scopes=endpoint.scopes,
    )

    def decorate(function: Callable[[str, Request], Answer]) -> Handler[bytes, bytes]:
        @serve(on_wire)
        def answer(caller: Caller, data: bytes) -> bytes:
            with reject_parse_errors():
                plain = _decrypt(pairing_keys.accepted_secrets(caller.region), data, endpoint.path)
                request = _request_format(endpoint).decode(plain)
                body = endpoint.answer.encode(function(caller.region, request))
                return _encrypt(caller.region, body, str(request["nonce"]))

        return answer

    return decorate


def _encrypt(region: str, data: bytes, about: str) -> bytes:
    return b"".join(
        StreamEncoding(secret=pairing_keys.signing_secret(region)).encode([data], about)
    )


def _decrypt(accepted: Sequence[str], data: bytes, about: str) -> bytes:
    keys = map(encrypted_streams.LinkKey.of, accepted)
    plain = bytearray()
    for chunk in encrypted_streams.decode([data], about=about, keys=keys, needs_key=True):
        plain += chunk
        if len(plain) > PLAIN_BYTES_MAX:
            raise encrypted_streams.BrokenStream("it is too long")
    return bytes(plain)
