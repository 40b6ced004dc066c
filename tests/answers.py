"""Answers of other nodes and of S3 servers, given where requests leave the process."""

import json

from botocore.endpoint import Endpoint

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
