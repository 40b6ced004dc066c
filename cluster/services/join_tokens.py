"""Join tokens: created, approved, refused and revoked on any member.

Each change is sent to all members at once; gossip repeats it for those that were down.
"""

import logging
import secrets
from collections.abc import Iterable, Sequence
from datetime import timedelta

from django.conf import settings
from django.db import transaction
from django.utils.text import Truncator

from cluster import cluster_port, selectors
from cluster.core.token_states import (
    LIFETIME_MS_MAX,
    TOKENS_MAX,
    Candidate,
    JoinToken,
    TokenState,
    format_token,
    merge,
    tokens_from_json,
)
from cluster.models import JoinToken as Row
from cluster.models import JoinVote
from cluster.reports import Codec, Section
from cluster.services.broadcast import send_gossip_section
from cluster.services.errors import ClusterConflict, require_enabled
from rs3gw.common import clock, identity, node_confirmation
from rs3gw.common.crypto import secretbox
from rs3gw.common.prepared_query import prepared
from rs3gw.people import current_login

logger = logging.getLogger(__name__)
PURPOSE = "join-token"
SECRET_BYTES = 32
LIFETIME_SECONDS_MIN = 60.0
LIFETIME_SECONDS_MAX = LIFETIME_MS_MAX / 1000
# Kept only as a record: a deleted token cannot return, because its copies have expired too.
KEPT_AFTER_EXPIRY = timedelta(days=30)
GOSSIPED_AFTER_EXPIRY = timedelta(days=1)
PERSON_CHARS_MAX = 150
SEEDS_SHOWN_MAX = 3


def derive_token_key(secret: str) -> str:
    """Return the hash of a token's secret, with which both sides sign and encrypt."""
    return secretbox.derive_key(secret, PURPOSE).hex()


def create(
    *, lifetime_seconds: float, is_preapproved: bool = False, author: str
) -> tuple[Row, str]:
    """Create a token for one new node; return its row and its text, which cannot be read again."""
    current_login.require_own_person("add a node")
    _require_reachable()
    if not LIFETIME_SECONDS_MIN <= lifetime_seconds <= LIFETIME_SECONDS_MAX:
        raise ClusterConflict("A join token can be valid for one minute to 30 days.")
    delete_expired()
    gossiped = Row.objects.filter(expires_at__gt=clock.utcnow() - GOSSIPED_AFTER_EXPIRY)
    if gossiped.count() >= TOKENS_MAX:
        raise ClusterConflict(
            f"There are {TOKENS_MAX} join tokens already. Tokens are removed a day after they "
            "expire; try again then."
        )
    token_id, secret = secrets.token_hex(6), secrets.token_urlsafe(SECRET_BYTES)
    by, now_ms = _author_with_node_id(author), clock.now_ms()
    token = JoinToken(
        token_id=token_id,
        sealed_key=secretbox.seal_for_cluster(derive_token_key(secret).encode(), purpose=PURPOSE),
        created_by=by,
        created_at_ms=now_ms,
        expires_at_ms=now_ms + int(lifetime_seconds * 1000),
        is_preapproved=is_preapproved,
        changed_by=by,
        changed_at_ms=now_ms,
    )
    merge_tokens([token])
    broadcast(token)
    logger.info("join token %s was created by %s", token_id, by)
    text = format_token(token_id, secret, settings.RS3GW_REGION, _seeds())
    return Row.objects.get(token_id=token_id), text


def _require_reachable() -> None:
    """Raise `ClusterConflict` unless a new node could reach this node at the token's address."""
    if not node_confirmation.is_rehearsal() and (reason := cluster_port.why_unreachable()):
        raise ClusterConflict(reason)
    require_enabled()


def revoke(token_id: str, *, author: str) -> Row:
    """Revoke a token; raises `ClusterConflict` if a node has joined with it."""
    token = find(token_id)
    if token.state == TokenState.USED:
        node_id = token.candidate.node_id if token.candidate else "A node"
        raise ClusterConflict(
            f"{node_id} has already joined with this token. Remove that node instead."
        )
    return _record_decision(token, TokenState.REVOKED, author)


def approve(token_id: str, *, author: str) -> Row:
    """Approve the node that waits with a token."""
    current_login.require_own_person("add a node")
    return _record_decision(_find_waiting(token_id), TokenState.APPROVED, author)


def refuse(token_id: str, *, author: str) -> Row:
    """Refuse the node that waits with a token; the token is useless then."""
    return _record_decision(_find_waiting(token_id), TokenState.REFUSED, author)


def _find_waiting(token_id: str) -> JoinToken:
    token = find(token_id)
    state = "expired" if token.is_expired(clock.now_ms()) else token.state
    if state != TokenState.WAITING:
        raise ClusterConflict(f"No node waits with the token {token_id}. Its state is {state}.")
    return token


def _record_decision(token: JoinToken, state: TokenState, author: str) -> Row:
    require_enabled()
    set_state(token, state, by=_author_with_node_id(author))
    logger.info("join token %s is %s by %s", token.token_id, state, _author_with_node_id(author))
    return Row.objects.get(token_id=token.token_id)


def set_state(token: JoinToken, state: TokenState, *, by: str) -> JoinToken:
    """Store a new state and send it to all members; return the token as it is then."""
    changed = token.step(state, by=by, now_ms=clock.now_ms())
    merge_tokens([changed])
    broadcast(changed)
    return find(token.token_id)


def _author_with_node_id(author: str) -> str:
    person = Truncator(author or "an operator").chars(PERSON_CHARS_MAX)
    return f"{person} on {identity.load().node_id}"


def find(token_id: str) -> JoinToken:
    """Return a token; raises `ClusterConflict` if this node does not know it."""
    row = Row.objects.filter(token_id=token_id).first()
    if row is None:
        raise ClusterConflict(f"This cluster has no join token {token_id}.")
    return token_from_row(row)


def waiting_tokens() -> list[Row]:
    return list(Row.objects.filter(state=TokenState.WAITING, expires_at__gt=clock.utcnow()))


def waiting_count() -> int:
    return len(waiting_tokens())


def token_from_row(row: Row) -> JoinToken:
    candidate = Candidate(
        fingerprint=row.fingerprint, node_id=row.node_id, address=row.address, version=row.version
    )
    return JoinToken(
        token_id=row.token_id,
        sealed_key=row.sealed_key,
        created_by=row.created_by,
        created_at_ms=clock.to_ms(row.created_at),
        expires_at_ms=clock.to_ms(row.expires_at),
        is_preapproved=row.is_preapproved,
        state=TokenState(row.state),
        candidate=candidate if row.fingerprint else None,
        changed_by=row.changed_by,
        changed_at_ms=clock.to_ms(row.changed_at),
    )


def _row_fields(token: JoinToken) -> dict[str, object]:
    node = token.candidate
    return {
        "sealed_key": token.sealed_key,
        "is_preapproved": token.is_preapproved,
        "state": token.state.value,
        "node_id": node.node_id if node else "",
        "address": node.address if node else "",
        "version": node.version if node else "",
        "fingerprint": node.fingerprint if node else "",
        "created_by": token.created_by,
        "created_at": clock.from_ms(token.created_at_ms),
        "expires_at": clock.from_ms(token.expires_at_ms),
        "changed_by": token.changed_by,
        "changed_at": clock.from_ms(token.changed_at_ms),
    }


def merge_tokens(tokens: Iterable[JoinToken]) -> None:
    """Merge tokens that this or another node has changed."""
    for token in tokens:
        if clock.from_ms(token.expires_at_ms) > clock.utcnow() - KEPT_AFTER_EXPIRY:
            _merge(token)


def _merge(received: JoinToken) -> None:
    rows = Row.objects.filter(token_id=received.token_id)
    # Gossip mostly repeats what is known, which needs no lock.
    row = rows.first()
    if row is not None and merge(token_from_row(row), received) == token_from_row(row):
        return
    with transaction.atomic():
        row, is_new = Row.objects.select_for_update().get_or_create(
            token_id=received.token_id, defaults=_row_fields(received)
        )
        if not is_new:
            rows.update(**_row_fields(merge(token_from_row(row), received)))


_newest = prepared(Row.objects.order_by("-expires_at", "token_id")[:TOKENS_MAX])


def _gossiped_tokens() -> Sequence[JoinToken]:
    """Return tokens for gossip; those that expired more than a day ago are left out."""
    since = clock.utcnow() - GOSSIPED_AFTER_EXPIRY
    return [token_from_row(row) for row in _newest() if row.expires_at > since]


# The section of the node's status report in which gossip carries the join tokens.
SECTION: Section[Sequence[JoinToken]] = Section(
    "tokens",
    Codec(tokens_from_json, lambda tokens: [token.to_json() for token in tokens]),
    for_members=_gossiped_tokens,
    on_arrival=lambda _sender, tokens: merge_tokens(tokens),
    uses_only_database=True,
)


def broadcast(token: JoinToken) -> None:
    """Send a token to all other members now."""
    send_gossip_section(SECTION, [token])


def delete_expired() -> None:
    """Delete tokens that expired long ago, and the votes about them."""
    oldest = clock.utcnow() - KEPT_AFTER_EXPIRY
    Row.objects.filter(expires_at__lte=oldest).delete()
    JoinVote.objects.filter(voted_at__lte=oldest - timedelta(milliseconds=LIFETIME_MS_MAX)).delete()


def _seeds() -> list[str]:
    others = [node.address for node in selectors.routable() if not node.is_self]
    return [selectors.self_info().address, *others[: SEEDS_SHOWN_MAX - 1]]


def join_command(text: str) -> str:
    return f"rs3gw join --token {text} " + " ".join(f"--seed {seed}" for seed in _seeds())


def display_state(row: Row) -> str:
    return "expired" if token_from_row(row).is_expired(clock.now_ms()) else str(row.state)
