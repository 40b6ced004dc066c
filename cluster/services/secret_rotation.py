"""Replaces the secret that members sign with, without interruption.

Any member can create a new one. It is sent to all, encrypted with RS3GW_CLUSTER_SECRET, which stays
the same. `cluster.core.signing_secrets` decides when a node signs with it and when old ones end;
the gossip tick applies that.
"""

import json
import logging
import secrets
from collections.abc import Iterable, Sequence
from dataclasses import asdict, dataclass

from cluster import conf, selectors, signing_keys
from cluster.core import signing_secrets
from cluster.core.membership import MalformedMessage
from cluster.core.node import LABEL_SECRETS, Lifecycle, NodeInfo
from cluster.core.signing_secrets import ClusterSecret, SecretUsage
from cluster.models import ClusterSecret as Row
from cluster.reports import Codec, Section
from cluster.services import member_table
from cluster.services.broadcast import broadcast_record, send_gossip_section
from cluster.services.errors import ClusterConflict, require_enabled
from rs3gw.common import clock, identity
from rs3gw.common.crypto import secretbox
from rs3gw.common.logs import audit_trail

logger = logging.getLogger(__name__)
SECRET_BYTES = 32


@dataclass(frozen=True, slots=True)
class MemberUse:
    """Which secrets a member has and uses, as it reports."""

    node_id: str
    has_newest: bool
    signs_with: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Progress:
    """The progress of a rotation.

    Attributes:
        newest: Name of the newest secret; "" before the first rotation.
        accepted: Names of the secrets that this node accepts.
        is_over: All members sign with the newest one, and this node accepts no other.
    """

    newest: str
    made_by: str
    accepted: tuple[str, ...]
    members: tuple[MemberUse, ...]
    is_over: bool


def rotate(*, author: str) -> ClusterSecret:
    """Create a new secret, and send it to all members."""
    require_enabled()
    if selectors.read_fresh_snapshot().own.lifecycle != Lifecycle.ACTIVE:
        raise ClusterConflict(
            "This node is not an active member. Rotate the secret on another node."
        )
    if not progress().is_over:
        raise ClusterConflict(
            "The last rotation is not finished. `rs3gw cluster-secret status` shows which nodes "
            "it waits for. Remove a member that does not come back."
        )
    secret = create_secret(author=author)
    broadcast_secrets()
    return secret


def broadcast_secrets() -> None:
    """Send the accepted secrets to all members now."""
    selectors.read_fresh_snapshot()
    send_gossip_section(SECTION, _accepted_secrets())


def create_secret(*, author: str) -> ClusterSecret:
    """Store a new secret on this node. It also replaces one that is still being introduced."""
    _store_initial_secret()
    # The newest secret wins, and a clock that was ahead may have dated the last one.
    last_ms = max(Row.objects.values_list("made_at_ms", flat=True))
    secret = _encrypt_secret(
        secrets.token_hex(SECRET_BYTES),
        made_by=f"{author or 'an operator'} on {identity.load().node_id}",
        made_at_ms=max(clock.now_ms(), last_ms + 1),
    )
    merge_secrets([secret])
    audit_trail.record_change("cluster secret", secret.name, None, {"made_by": secret.made_by})
    logger.info("the cluster secret %s was created by %s", secret.name, secret.made_by)
    return secret


def progress() -> Progress:
    nodes, known = selectors.read_fresh_snapshot().members, list(signing_keys.stored_secrets())
    accepted = tuple(each.name for each in known if each.is_accepted(clock.now_ms()))
    newest = known[-1] if known else ClusterSecret(name="", sealed="")
    uses = {node.node_id: _reported_secret_usage(node) for node in nodes}
    return Progress(
        newest=newest.name,
        made_by=newest.made_by,
        accepted=accepted,
        members=tuple(
            MemberUse(node_id, use.newest == newest.name, use.signing)
            for node_id, use in uses.items()
        ),
        is_over=len(accepted) <= 1 and all(use.signing == newest.name for use in uses.values()),
    )


def status_text() -> str:
    """Return which members the rotation waits for, as a sentence; "" when it is over."""
    rotation = progress()
    if rotation.is_over:
        return ""
    late = [member.node_id for member in rotation.members if member.signs_with != rotation.newest]
    rest = (
        f"Waiting for {', '.join(late)}."
        if late
        else "The previous secret expires within a minute."
    )
    return f"The members are switching to the cluster secret {rotation.newest}. {rest}"


def run_rotation_step() -> None:
    """Take this node's next step of a rotation, and publish which secrets it uses."""
    if not conf.keys.label:
        return
    known, snapshot = tuple(signing_keys.stored_secrets()), selectors.snapshot()
    others = [_reported_secret_usage(node) for node in snapshot.peers]
    steps = zip(known, signing_secrets.advance_rotation(known, others, clock.now_ms()), strict=True)
    changed = [after for before, after in steps if before != after]
    for each in changed:
        Row.objects.filter(name=each.name).update(
            signs_from_ms=each.signs_from_ms, ends_at_ms=each.ends_at_ms
        )
        logger.info("cluster secret %s: %s", each.name, "ends" if each.ends_at_ms else "signs")
    snapshot = selectors.read_fresh_snapshot() if changed else snapshot
    row = snapshot.rows.get(snapshot.own.node_id)
    if row is None or row.state == Lifecycle.LEFT:
        return
    if row.metadata.get(LABEL_SECRETS, "") != conf.keys.label:
        member_table.update_own_state(
            Lifecycle(row.state), is_member=row.is_member, reason="uses a different cluster secret"
        )
        broadcast_record()


def _reported_secret_usage(node: NodeInfo) -> SecretUsage:
    return SecretUsage.from_label(str(node.metadata.get(LABEL_SECRETS, "")))


def merge_secrets(received: Iterable[ClusterSecret]) -> None:
    for each in received:
        if signing_keys.decrypt_secret(each):
            _store(each)
    _store_initial_secret()
    selectors.invalidate_cache()


def _store(secret: ClusterSecret) -> None:
    Row.objects.get_or_create(name=secret.name, defaults=asdict(secret))


def _store_initial_secret() -> None:
    """Store the secret that this node has signed with so far: it still signs with it."""
    first = _encrypt_secret(conf.initial_signing_key())
    _store(first)
    if not Row.objects.filter(signs_from_ms__gt=0).exists():
        Row.objects.filter(name=first.name).update(signs_from_ms=1)


def _encrypt_secret(text: str, *, made_by: str = "", made_at_ms: int = 0) -> ClusterSecret:
    return ClusterSecret(
        name=secretbox.derive_key(text, "secret-name").hex()[: signing_secrets.NAME_CHARS],
        sealed=secretbox.seal_for_cluster(text.encode(), purpose=signing_keys.PURPOSE),
        made_by=made_by[: signing_secrets.PERSON_CHARS_MAX],
        made_at_ms=made_at_ms,
    )


def _accepted_secrets() -> Sequence[ClusterSecret]:
    """Return the stored secrets whose signatures are still accepted, at most `SECRETS_MAX`."""
    if not conf.keys.label:
        return []
    now_ms = clock.now_ms()
    accepted = [each for each in signing_keys.stored_secrets() if each.is_accepted(now_ms)]
    return accepted[-signing_secrets.SECRETS_MAX :]


def _merge_if_new(_sender: str, received: Sequence[ClusterSecret]) -> None:
    """Merge the secrets that a member has sent, unless this node knows all of them."""
    names = {each.name for each in received}
    if names and Row.objects.filter(name__in=names).count() < len(names):
        merge_secrets(received)


# The section of the node's status report in which gossip carries the cluster's secrets.
SECTION: Section[Sequence[ClusterSecret]] = Section(
    "secrets",
    Codec(signing_secrets.secrets_from_json, lambda known: [each.to_json() for each in known]),
    for_members=_accepted_secrets,
    on_arrival=_merge_if_new,
)


def export() -> list[dict[str, object]]:
    """Return the accepted secrets for a node that was down during a rotation."""
    selectors.read_fresh_snapshot()
    return [each.to_json() for each in _accepted_secrets()]


def import_secrets(text: str) -> Progress:
    """Import what `rs3gw cluster-secret export` printed on a member, and sign with it."""
    try:
        received = signing_secrets.secrets_from_json(json.loads(text))
    except ValueError, MalformedMessage:
        received = ()
    if not any(map(signing_keys.decrypt_secret, received)):
        raise ClusterConflict(
            "This is not what `rs3gw cluster-secret export` prints on a member of this cluster."
        )
    merge_secrets(received)
    newest = max(received, key=ClusterSecret.order)
    Row.objects.filter(name=newest.name, signs_from_ms=0).update(signs_from_ms=clock.now_ms())
    selectors.invalidate_cache()
    return progress()
