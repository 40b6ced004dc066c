"""A node that has a join token and no cluster secret, as a member sees it."""

import json
import secrets

from django.test import Client

from cluster.core import announced_levels
from cluster.core.token_states import parse_token
from cluster.request_signing import PeerRequest, body_sha256, sign
from cluster.services import join_tokens, secret_handover
from rs3gw.common import clock

PATH = "/_cluster/introduce"


class Newcomer:
    """Signs with a token's key, and opens what it is given."""

    def __init__(self, token, node_id="new-1"):
        self.token_id, secret = parse_token(token)
        self.node_id = node_id
        self.key = join_tokens.derive_token_key(secret)
        self.private_key = secret_handover.new_private_key()

    def request(self, **changes):
        """Return the body and the headers of an introduction."""
        body = {
            "public_key": secret_handover.public_key_of(self.private_key),
            "address": f"{self.node_id}:9001",
            "version": "0.6.0",
            "region": "us-east-1",
            **changes,
        }
        data = json.dumps(body).encode()
        signed = PeerRequest(
            method="POST",
            target=PATH,
            body_sha256=body_sha256(data),
            node_id=self.node_id,
            scope=f"join:{self.token_id}",
            unix_seconds=int(clock.now()),
            nonce=secrets.token_hex(12),
        )
        return data, sign(signed, self.key) | announced_levels.own_headers()

    def ask(self, **changes):
        """Ask this process to be let in."""
        data, headers = self.request(**changes)
        return Client().post(PATH, data, content_type="application/json", headers=headers)

    def open(self, answer):
        """Return what a region hands over."""
        found = answer.json()
        sealed = secret_handover.Sealed(found["public_key"], found["sealed"])
        given = secret_handover.unseal(sealed, private_key=self.private_key, token_key=self.key)
        return json.loads(given)
