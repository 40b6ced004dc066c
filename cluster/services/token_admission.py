"""Admits nodes that have a join token instead of the cluster secret; runs in the web process.

A request proves the token, and has the node's name and public key. The first node that asks owns
the token. When it is approved, it gets the cluster secret, encrypted for its key.
"""

import json
from dataclasses import replace
from hashlib import sha256

from django.conf import settings

from cluster import conf, selectors
from cluster.core.membership import MalformedMessage
from cluster.core.node import Lifecycle, Liveness
from cluster.core.token_states import (
    Candidate,
    JoinToken,
    TokenState,
    candidate_from_json,
    fingerprint_of,
    is_token_id,
)
from cluster.models import JoinToken as Row
from cluster.services import join_notices, join_tokens, member_table, secret_handover, token_votes
from cluster.services.errors import NodeIdTaken, RetryLater, TokenRefused
from rs3gw.common import clock
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SignatureError

RECREATE_HINT = "Create a new token on any member: `rs3gw join-token create`."


class UnknownToken(SignatureError):
    """This cluster did not create the token."""

    code = "NoSuchToken"


def keys_for(token_id: str) -> list[str]:
    return [key_for(token_id)]


def key_for(token_id: str) -> str:
    """Return the key that proves a token."""
    row = Row.objects.filter(token_id=token_id).first() if is_token_id(token_id) else None
    if row is None:
        raise UnknownToken(
            f"This cluster (region {settings.RS3GW_REGION}) has no such join token. Use a seed "
            f"node of the cluster that created the token. {RECREATE_HINT}"
        )
    return secretbox.unseal_from_cluster(row.sealed_key, purpose=join_tokens.PURPOSE).decode()


def handle_join_request(token_id: str, sender: str, data: object) -> dict[str, object]:
    """Respond to a join request: the node must wait, or gets the encrypted secrets.

    Raises `TokenRefused` if the token is useless for this node, `NodeIdTaken` if another node has
    its name, and `RetryLater` if this node or the majority cannot decide at the moment.
    """
    own = selectors.read_fresh_snapshot().own
    if not conf.is_enabled() or not own.is_member or own.lifecycle != Lifecycle.ACTIVE:
        raise RetryLater(
            f"{own.node_id} is not an active member and cannot admit new nodes. Use another seed "
            "node."
        )
    token = join_tokens.find(token_id)
    candidate, public_key = _parse_candidate(sender, data)
    _require_usable_token(token, candidate)
    _require_free_name(candidate)
    notice = join_notices.for_request(sender, data)
    if token.state == TokenState.OPEN:
        token = _assign_token(token, candidate)
    if token.state == TokenState.WAITING:
        return {"state": token.state.value, "created_by": token.created_by, **notice}
    return {**_grant_response(token, candidate, public_key), **notice}


def _parse_candidate(sender: str, data: object) -> tuple[Candidate, str]:
    if not isinstance(data, dict) or not isinstance(data.get("public_key"), str):
        raise MalformedMessage
    public_key = data["public_key"]
    if len(public_key) != secret_handover.KEY_HEX_CHARS:
        raise MalformedMessage("public_key must be 64 hexadecimal digits.")
    if data.get("region") != settings.RS3GW_REGION:
        raise TokenRefused(
            f"This cluster is the region {settings.RS3GW_REGION}: Start the new node with "
            f"RS3GW_REGION={settings.RS3GW_REGION}. The token is still valid."
        )
    fingerprint = fingerprint_of(sha256(public_key.encode()).hexdigest())
    return candidate_from_json({**data, "node_id": sender, "fingerprint": fingerprint}), public_key


def _require_usable_token(token: JoinToken, candidate: Candidate) -> None:
    """Raise `TokenRefused` with the reason if a token is useless for this node."""
    if token.candidate is not None and token.candidate.fingerprint != candidate.fingerprint:
        raise _already_used_error(token.candidate.node_id)
    if token.state == TokenState.REVOKED:
        raise TokenRefused(f"The token was revoked by {token.changed_by}. {RECREATE_HINT}")
    if token.state == TokenState.REFUSED:
        raise TokenRefused(f"This node was refused by {token.changed_by}. {RECREATE_HINT}")
    if clock.now_ms() >= token.expires_at_ms:
        expired_at = clock.from_ms(token.expires_at_ms)
        raise TokenRefused(f"The token expired at {expired_at:%Y-%m-%d %H:%M} UTC. {RECREATE_HINT}")


def _already_used_error(node_id: str) -> TokenRefused:
    return TokenRefused(
        f"The token has been used by {node_id}. Tokens are single use. {RECREATE_HINT} If you do "
        "not know that node, remove it and change the cluster secret."
    )


def _require_free_name(candidate: Candidate) -> None:
    row = selectors.snapshot().rows.get(candidate.node_id)
    if row is None or row.address == candidate.address or row.state == Lifecycle.LEFT:
        return
    if row.is_self or member_table.was_seen_recently(row):
        raise NodeIdTaken(
            f"{candidate.node_id} is the name of a node that is up at {row.address}. Give the new "
            "one another RS3GW_CLUSTER_NODE_ID. The token is still valid."
        )


def _assign_token(token: JoinToken, candidate: Candidate) -> JoinToken:
    """Let the members agree that this node owns a token; return the token as it is then."""
    token = _confirm_token_owner(token, candidate)
    if token.state != TokenState.OPEN:
        return token
    state = TokenState.APPROVED if token.is_preapproved else TokenState.WAITING
    by = f"{token.created_by}, beforehand" if token.is_preapproved else candidate.node_id
    return join_tokens.set_state(replace(token, candidate=candidate), state, by=by)


def _confirm_token_owner(token: JoinToken, candidate: Candidate) -> JoinToken:
    """Return a token as a majority knows it; raises `TokenRefused` if another node owns it."""
    voters = _survivors_who_decide(token, candidate)
    owner = token_votes.agree_on_owner(token, candidate.fingerprint, voters)
    if owner != candidate.fingerprint:
        known = join_tokens.find(token.token_id).candidate
        raise _already_used_error(known.node_id if known else "another node")
    token = join_tokens.find(token.token_id)
    _require_usable_token(token, candidate)
    return token


def _survivors_who_decide(token: JoinToken, candidate: Candidate) -> set[str]:
    """Return the members that may together admit a new node although they are no majority.

    This exception applies only to a node that replaces a member, and only if no absent member can
    have voted on the token. So the token must be newer than the last contact with each failed
    member. A region of two needs no such test, because this node has voted in every decision. The
    result is empty if a majority is needed.
    """
    snapshot = selectors.snapshot()
    peers = [node for node in snapshot.peers if node.is_counted]
    if [(node.node_id, node.address) for node in peers] == [(candidate.node_id, candidate.address)]:
        is_up = member_table.was_seen_recently(snapshot.rows[candidate.node_id])
        return set() if is_up else {snapshot.own.node_id}
    failed = {node.node_id: node for node in peers if node.liveness == Liveness.FAILED}
    contacts_ms = (clock.to_ms(selectors.last_seen(node)) for node in failed.values())
    if candidate.node_id not in failed or token.created_at_ms <= max(contacts_ms):
        return set()
    return {node.node_id for node in snapshot.registered} - failed.keys()


def _grant_response(token: JoinToken, candidate: Candidate, public_key: str) -> dict[str, object]:
    """Encrypt what the node needs, if a majority still confirms that the token is valid."""
    token = _confirm_token_owner(token, candidate)
    if token.state == TokenState.APPROVED:
        token = join_tokens.set_state(token, TokenState.USED, by=token.changed_by)
    secrets = {
        "cluster_secret": settings.RS3GW_CLUSTER_SECRET,
        "cluster_id": conf.cluster_id(),
        "region": settings.RS3GW_REGION,
        "signing_secret": conf.keys.signing(),
        "settings": conf.shared_settings(),
    }
    sealed = secret_handover.seal(
        json.dumps(secrets).encode(), public_key=public_key, token_key=key_for(token.token_id)
    )
    return {
        "state": token.state.value,
        "approved_by": token.changed_by,
        "public_key": sealed.public_key,
        "sealed": sealed.text,
    }
