"""Pairing regions: an invitation, its acceptance, and the rotation of keys."""

import secrets
from collections.abc import Sequence
from datetime import timedelta

from django.conf import settings

from cluster import certificates, cluster_port
from cluster import selectors as cluster_selectors
from cluster import transport as cluster_transport
from cluster.core.tls_policy import TlsMode
from cluster.errors import BrokenAnswer
from cluster.rpc import call
from replication.log.errors import ControlError
from replication.log.sending import event_transport
from replication.models import PairingInvite, ReplicationRegion
from replication.regions.agreed import (
    known_instances,
    pairing_keys,
    receipts,
    region_instance,
    tls_links,
)
from replication.regions.connections import region_writes
from replication.regions.core.pairing_tokens import (
    ENDPOINTS_MAX,
    TLS_MARK,
    BadToken,
    PairingKeys,
    PairingToken,
)
from replication.regions.region_endpoints import (
    INVITE_SCOPE,
    NEXT_KEY,
    PAIR,
    LastMirror,
    PairAnswer,
    PairRequest,
    SealedKey,
)
from replication.regions.sending import region_routes
from replication.regions.sharing import share_agreements
from rs3gw.common import clock, node_confirmation
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import Rs3gwError

PURPOSE = "pairing-invite"
EXPIRES_SECONDS = 24 * 3600.0
EXPIRES_SECONDS_MAX = 30 * 86_400.0
# Longer than registers need to reach every node of a healthy region.
SWITCH_AFTER_MS = 60_000


class NotInvited(Rs3gwError):
    code = "NotInvited"
    default_message = "This pairing token was used or has expired. Create a new pairing token."


def invite_region(*, author: str = "", expires_seconds: float = EXPIRES_SECONDS) -> str:
    """Return a single-use pairing token. Only this node accepts it, so nobody can use it twice."""
    if node_confirmation.is_rehearsal():
        raise ControlError("This node is a rehearsal: no region can connect to it.")
    if not 0 < expires_seconds <= EXPIRES_SECONDS_MAX:
        raise ControlError("A pairing token lasts for more than 0 seconds and at most 30 days.")
    if reason := cluster_port.why_unreachable():
        raise ControlError(reason)
    mark = TLS_MARK if cluster_selectors.enforced_tls_mode() == TlsMode.AUTO else ""
    token = PairingToken(
        invite_id=secrets.token_hex(12),
        secret=mark + region_writes.new_pairing_key(),
        region=settings.RS3GW_REGION,
        endpoint=certificates.address_for_regions(cluster_selectors.self_info().address),
    )
    now = clock.utcnow()
    PairingInvite.objects.create(
        invite_id=token.invite_id,
        sealed_secret=secretbox.seal(token.secret.encode(), purpose=PURPOSE),
        created_by=author,
        created_at=now,
        expires_at=now + timedelta(seconds=expires_seconds),
    )
    return token.to_text()


def invite_id_from_token(token: str) -> str:
    return PairingToken.from_text(token).invite_id


def invite_secrets(invite_id: str) -> Sequence[str]:
    """Return the secret of an invitation that can still be used, for its signature."""
    open_invites = PairingInvite.objects.filter(used_by="", expires_at__gt=clock.utcnow())
    invite = open_invites.filter(invite_id=invite_id).first()
    if invite is None:
        return []
    return [secretbox.unseal(invite.sealed_secret, purpose=PURPOSE).decode()]


def accept_region(
    invite_id: str,
    *,
    region: str,
    endpoints: Sequence[str],
    shares: object = None,
    uses_tls: bool = False,
) -> PairAnswer:
    """Pair with a region that has a valid token; return this region's endpoints and the key.

    `shares` are the settings that it still offers from an earlier pairing. `uses_tls` is whether
    all its nodes insist on TLS.

    Raises:
        NotInvited: The token was used meanwhile.
        ControlError: The region's name or endpoints are invalid.
    """
    if region == settings.RS3GW_REGION:
        raise ControlError(f"Both regions are called {region}: their names must differ.")
    secret = next(iter(invite_secrets(invite_id)), "")
    unused = PairingInvite.objects.filter(pk=invite_id, used_by="")
    if not secret or not unused.update(used_by=region):
        raise NotInvited
    key = region_writes.new_pairing_key()
    author = PairingInvite.objects.get(pk=invite_id).created_by
    _save_region(region, endpoints[:ENDPOINTS_MAX], _first_keys(key), author)
    tls_links.start(region, uses_tls=uses_tls)
    receipts.reset(region)
    ours = share_agreements.receive_offer(region, {"shares": shares})
    return {
        "shares": ours["shares"],
        "region": settings.RS3GW_REGION,
        "instance": region_instance.own().name,
        "endpoints": local_endpoints(),
        "key": secretbox.seal_with(secret, key.encode(), purpose=PURPOSE),
    }


def read_token(text: str) -> PairingToken:
    """Parse the pairing token of another region, or raise `ControlError`."""
    try:
        token = PairingToken.from_text(text)
    except BadToken as error:
        raise ControlError(str(error)) from None
    if token.region == settings.RS3GW_REGION:
        raise ControlError(
            f"This token was created here, in {token.region}: use it in the other region."
        )
    return token


def inviter_client(token: PairingToken) -> cluster_transport.PeerClient:
    """Return a client for the node that made a token."""
    return cluster_transport.PeerClient(
        token.endpoint,
        scope=f"{INVITE_SCOPE}:{token.invite_id}",
        secret=token.secret,
        needs_tls=token.needs_tls and certificates.tls_mode() is not TlsMode.OFF,
    )


def join_region(
    text: str, *, author: str = "", last_mirror: LastMirror | None = None
) -> ReplicationRegion:
    """Pair this region with the one that made a token; return that region.

    Raises:
        ControlError: The token is invalid or used, or its region does not answer.
    """
    token = read_token(text)
    shares = dict(share_agreements.offered_shares(token.region)[0])
    ours = PairRequest(region=settings.RS3GW_REGION, endpoints=local_endpoints(), shares=shares)
    ours["instance"] = region_instance.own().name
    if cluster_selectors.enforced_tls_mode():
        ours["uses_tls"] = True
    if last_mirror:
        ours["last_mirror"] = last_mirror
    try:
        message = call(inviter_client(token), PAIR, ours)
        key = secretbox.unseal_with(token.secret, message["key"], purpose=PURPOSE).decode()
    except BrokenAnswer, ValueError:
        raise ControlError(f"{token.region} sent an unreadable answer.") from None
    except cluster_transport.PeerRefused as error:
        raise ControlError(f"{token.region} refuses: {error.message}") from None
    except cluster_transport.PeerError as error:
        raise ControlError(f"Pairing with {token.region} failed: {error.message}") from None
    _save_region(token.region, message["endpoints"][:ENDPOINTS_MAX], _first_keys(key), author)
    known_instances.note_paired_instance(token.region, message.get("instance", ""))
    tls_links.start(token.region, uses_tls=token.needs_tls)
    receipts.reset(token.region)
    share_agreements.receive_offer(token.region, {"shares": message["shares"]})
    return ReplicationRegion.objects.get(name=token.region)


def _first_keys(key: str) -> PairingKeys:
    """Their time shows that no node which was removed earlier has them."""
    return PairingKeys(key, next_from_ms=clock.now_ms())


def _save_region(
    name: str, endpoints: Sequence[str], keys: PairingKeys, author: str, *, is_enabled: bool = True
) -> None:
    stored = ReplicationRegion.objects.filter(name=name).first() or ReplicationRegion()
    region_writes.save_region(
        name=name,
        endpoints=endpoints,
        label=stored.label,
        priority=stored.priority,
        pairing_key=keys.current,
        is_enabled=is_enabled,
        author=author,
    )
    share_agreements.put_pairing(name, keys, share_agreements.offered_shares(name)[0], author)


def local_endpoints() -> list[str]:
    """Return the addresses at which other regions reach this region's nodes."""
    members = [node for node in cluster_selectors.members() if node.is_member or node.is_self]
    return [certificates.address_for_regions(node.address) for node in members]


def rotate_pairing_key(region: ReplicationRegion, *, author: str = "", key: str = "") -> None:
    """Agree on a new key with a paired region, without pausing replication.

    Both regions accept it at once and sign with it after a minute; the one before the last ends.

    Raises:
        ControlError: The region does not answer; the keys are as they were.
    """
    key, now_ms = key or region_writes.new_pairing_key(), clock.now_ms()
    keys = pairing_keys.load_keys(region.name)
    sealed = secretbox.seal_with(keys.signing(now_ms), key.encode(), purpose=PURPOSE)
    try:
        client = event_transport.reachable_client(region_routes.region_destination(region))
        call(client, NEXT_KEY, SealedKey(key=sealed))
    except cluster_transport.PeerError as error:
        raise ControlError(f"{region.name} did not accept the new key: {error.message}") from None
    accept_next_key(region.name, key, author=author)


def accept_next_key(region: str, key: str, *, author: str = "") -> None:
    """Accept a paired region's new key, and sign with it after `SWITCH_AFTER_MS`."""
    keys = pairing_keys.load_keys(region).rotated(key, clock.now_ms(), SWITCH_AFTER_MS)
    row = ReplicationRegion.objects.get(name=region)
    _save_region(region, row.endpoints, keys, author, is_enabled=row.is_enabled)


def unseal_next_key(region: str, sealed: str) -> str:
    """Return the key that a paired region sealed with a shared one; raises `SealError`."""
    accepted = pairing_keys.accepted_secrets(region)
    return secretbox.unseal_with_any(accepted, sealed, purpose=PURPOSE).decode()
