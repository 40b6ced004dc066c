"""Answers of other nodes and of S3 servers, given where requests leave the process."""

import json
from inspect import unwrap
from types import SimpleNamespace
from urllib.parse import parse_qsl

from botocore.endpoint import Endpoint
from django.urls import resolve

from cluster import transport


def peers_answer(monkeypatch, path, answer, *, address=None):
    """Let all peers, or the one at `address`, answer `path` with `answer(request)`, in JSON."""
    send = transport.PeerClient.request

    def request(client, method, asked, **options):
        if asked != path or (address and client.address != address):
            return send(client, method, asked, **options)
        value = answer(json.loads(options.get("body") or "null"))
        return transport.PeerResponse(200, None, json.dumps(value).encode())

    monkeypatch.setattr(transport.PeerClient, "request", request)


def members_answer(monkeypatch, answer):
    """Let members answer every request with the bytes of `answer(node_id, path, body)`.

    None stands for a member that is down.
    """

    def request(client, method, path, *, body=b"", **_):
        data = answer(client.name, path, body)
        if data is None:
            raise transport.PeerUnreachable(f"{client.name} does not answer.")
        return transport.PeerResponse(200, None, data)

    monkeypatch.setattr(transport.PeerClient, "request", request)


def own_response(method, target, body=b"", *, sender="east-2", scope="cluster", content_type=""):
    """Return this node's response to a peer's request, without checking a signature."""
    path, _, query = target.partition("?")
    request = SimpleNamespace(
        method=method,
        peer=SimpleNamespace(actor=0, node_id=sender, scope=scope),
        peer_body=body,
        GET=dict(parse_qsl(query)),
        META={},
        content_type=content_type,
    )
    match = resolve(path, urlconf="rs3gw.peer_urls")
    return unwrap(match.func)(request, **match.kwargs)


def watch_s3(monkeypatch, operation=None, *, before=None, after=None):
    """Call `before(request)` and `after(answer)` for one operation of boto3, or for all."""
    send = Endpoint.make_request

    def make_request(endpoint, model, request):
        is_watched = operation in (None, model.name)
        if is_watched and before:
            before(request)
        http, answer = send(endpoint, model, request)
        if is_watched and after:
            after(answer)
        return http, answer

    monkeypatch.setattr(Endpoint, "make_request", make_request)
