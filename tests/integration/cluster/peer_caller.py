"""A client that calls the peer endpoints as another node does."""

import io
import json
import secrets

from django.test import Client

from cluster import conf
from cluster.core import announced_levels
from cluster.request_signing import PeerRequest, body_sha256, sign
from rs3gw.common import clock
from rs3gw.common.releases import CURRENT


class PeerCaller:
    """Signs as a peer does, or almost."""

    def __init__(self, node_id, secret, level=CURRENT):
        self.announced = {announced_levels.HEADER: str(level)} if level else {}
        self.node_id = node_id
        self.secret = secret

    def headers(self, http_method, path, body=b"", **changes):
        values = {
            "method": http_method,
            "target": path,
            "body_sha256": body_sha256(body),
            "node_id": self.node_id,
            "scope": conf.cluster_id(),
            "unix_seconds": int(clock.now()),
            "nonce": secrets.token_hex(12),
            **changes,
        }
        return sign(PeerRequest(**values), self.secret) | self.announced

    def send(self, method, path, body=b"", headers=None, content_type="application/json"):
        headers = headers or self.headers(method, path, body)
        # As a server gives it: at its end there is nothing more to read, and no error.
        stream = {"wsgi.input": io.BytesIO(body)}
        return Client().generic(
            method, path, body, content_type=content_type, headers=headers, **stream
        )

    def post(self, name, data):
        return self.send("POST", f"/_cluster/{name}", json.dumps(data).encode())
