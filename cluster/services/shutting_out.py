"""Makes the secrets worthless that a removed node still holds, with RS3GW_CLUSTER_TLS=auto.

A certificate counts only with a secret, so this takes the place of revoking it. Pairing keys follow
in `replication.regions.connections.key_replacement`.
"""

import contextlib

from django.conf import settings

from cluster import certificates, conf, selectors, signing_keys
from cluster.core.node import Lifecycle
from cluster.core.signing_secrets import ClusterSecret
from cluster.core.token_states import TokenState
from cluster.models import JoinToken
from cluster.services import join_tokens, secret_rotation
from cluster.services.broadcast import send_gossip_section
from cluster.services.errors import ClusterConflict
from rs3gw.common import clock

# Begins the `made_by` of such a secret. No login has spaces.
AUTHOR = "the removal of "
# It takes about three minutes if all members and regions answer.
LATE_AFTER_MS = 600_000
_UNUSED = (TokenState.OPEN, TokenState.WAITING, TokenState.APPROVED)


def is_enabled() -> bool:
    return certificates.tls_mode().is_automatic and not settings.RS3GW_REJOIN_REMOVED


def replace_secret(node_id: str) -> None:
    """Call this in the transaction of the removal, and `announce` after it."""
    if is_enabled():
        secret_rotation.create_secret(author=AUTHOR + node_id)


def announce(node_id: str) -> None:
    """Send the new secret to the members, and revoke the join tokens whose keys the node has."""
    if not is_enabled():
        return
    for row in JoinToken.objects.filter(state__in=_UNUSED, expires_at__gt=clock.utcnow()):
        with contextlib.suppress(ClusterConflict):
            join_tokens.revoke(row.token_id, author=AUTHOR + node_id)
    send_gossip_section(secret_rotation.SECTION, secret_rotation.export())


def exposed_until_ms() -> int | None:
    """Return until when the last removed node could sign: 0 without one, None if it still can."""
    last = _last_replacement()
    if last is None:
        return 0
    older = _secrets_before(last)
    if any(one.is_accepted(clock.now_ms()) for one in older):
        return None
    return max([last.made_at_ms, *(one.ends_at_ms for one in older)])


def should_be_over() -> bool:
    """Return whether a node was removed, and long enough ago for all its secrets to have ended."""
    last = _last_replacement()
    return last is not None and clock.now_ms() > last.made_at_ms + LATE_AFTER_MS


def secrets_closed_to(node_id: str) -> list[str]:
    """Return the secrets that members may still sign with, but that let no other node in."""
    row = selectors.snapshot().rows.get(node_id)
    if (row is not None and row.state != Lifecycle.LEFT) or not (last := _last_replacement()):
        return []
    tokens = JoinToken.objects.filter(node_id=node_id, state=TokenState.USED)
    if row is not None:
        tokens = tokens.filter(changed_at__gt=row.state_changed_at)
    return [] if tokens.exists() else list(_secrets_before(last).values())


def _last_replacement() -> ClusterSecret | None:
    selectors.snapshot()  # refreshes `conf.keys`
    known = signing_keys.stored_secrets() if conf.keys.label else {}
    return next((one for one in reversed(known) if one.made_by.startswith(AUTHOR)), None)


def _secrets_before(last: ClusterSecret) -> dict[ClusterSecret, str]:
    known = signing_keys.stored_secrets()
    return {one: text for one, text in known.items() if one.order() < last.order()}
