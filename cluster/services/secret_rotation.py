"""Replaces the secret that members sign with, without interruption.

Any member can create a new one. It is sent to all, encrypted with RS3GW_CLUSTER_SECRET, which stays
the same. `cluster.core.secret_rotation` decides when a node signs with it and when old ones end;
the gossip tick applies that.
"""

import contextlib
import json
import logging
import secrets
from collections.abc import Iterable
from dataclasses import asdict, dataclass

from django.db import IntegrityError, transaction

from cluster import conf, selectors, signing_keys
from cluster.core import secret_rotation as core
from cluster.core.membership import MalformedMessage
from cluster.core.node import LABEL_SECRETS, Lifecycle, NodeInfo
from cluster.core.secret_rotation import ClusterSecret, Use
from cluster.models import ClusterSecret as Row
from cluster.services import member_table
from cluster.services.broadcast import announce, share
from cluster.services.errors import ClusterConflict, require_enabled
from rs3gw.common import clock, identity, secretbox, trail

logger = logging.getLogger(__name__)
SECTION = "secrets"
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
    if selectors.read().own.lifecycle != Lifecycle.ACTIVE:
        raise ClusterConflict(
            "This node is not an active member. Rotate the secret on another one."
        )
    if not progress().is_over:
        raise ClusterConflict(
            "The last rotation is not finished. `rs3gw cluster_secret status` shows which nodes "
            "it waits for. Remove a member that does not come back."
        )
    _keep_first()
    made = _sealed(
        secrets.token_hex(SECRET_BYTES),
        made_by=f"{author or 'an operator'} on {identity.load().node_id}",
        made_at_ms=clock.now_ms(),
    )
    absorb([made])
    trail.note("cluster secret", made.name, None, {"made_by": made.made_by})
    share(SECTION, export())
    logger.info("the cluster secret %s was made by %s", made.name, made.made_by)
    return made


def progress() -> Progress:
    now, known = selectors.read(), list(signing_keys.known())
    now_ms = clock.now_ms()
    accepted = tuple(each.name for each in known if each.is_accepted(now_ms))
    newest = known[-1] if known else ClusterSecret(name="", sealed="")
    uses = {node.node_id: _use_of(node) for node in now.members}
    members = tuple(
        MemberUse(node_id, use.newest == newest.name, use.signing) for node_id, use in uses.items()
    )
    is_over = all(each.signs_with == newest.name for each in members) and len(accepted) <= 1
    return Progress(
        newest=newest.name,
        made_by=newest.made_by,
        accepted=accepted,
        members=members,
        is_over=is_over,
    )


def news() -> str:
    """Return which members the rotation waits for, as a sentence; "" when it is over."""
    found = progress()
    if found.is_over:
        return ""
    late = [member.node_id for member in found.members if member.signs_with != found.newest]
    rest = (
        f"It waits for {', '.join(late)}."
        if late
        else "The previous secret expires within a minute."
    )
    return f"The members are changing to the cluster secret {found.newest}. {rest}"


def tick() -> None:
    """Take this node's next step of a rotation, and publish which secrets it uses."""
    if not conf.keys.label:
        return
    known, now = tuple(signing_keys.known()), selectors.snapshot()
    others = [_use_of(node) for node in now.members if not node.is_self]
    steps = zip(known, core.settled(known, others, clock.now_ms()), strict=True)
    changed = [after for before, after in steps if before != after]
    for each in changed:
        Row.objects.filter(name=each.name).update(
            signs_from_ms=each.signs_from_ms, ends_at_ms=each.ends_at_ms
        )
        logger.info("cluster secret %s: %s", each.name, "ends" if each.ends_at_ms else "signs")
    now = selectors.read() if changed else now
    row = now.rows.get(now.own.node_id)
    if row is None or row.state == Lifecycle.LEFT:
        return
    if row.metadata.get(LABEL_SECRETS, "") != conf.keys.label:
        member_table.change_own(
            Lifecycle(row.state), is_member=row.is_member, reason="uses another cluster secret"
        )
        announce()


def _use_of(node: NodeInfo) -> Use:
    return Use.from_label(str(node.metadata.get(LABEL_SECRETS, "")))


def absorb(heard: Iterable[ClusterSecret]) -> None:
    for each in heard:
        if signing_keys.unsealed(each):
            _create(each)
    _keep_first()
    selectors.forget()


def _create(secret: ClusterSecret) -> None:
    with contextlib.suppress(IntegrityError), transaction.atomic():
        if not Row.objects.filter(name=secret.name).exists():
            Row.objects.create(**asdict(secret))


def _keep_first() -> None:
    """Store the secret that this node has signed with so far: it still signs with it."""
    first = _sealed(conf.first_key())
    _create(first)
    if not Row.objects.filter(signs_from_ms__gt=0).exists():
        Row.objects.filter(name=first.name).update(signs_from_ms=1)


def _sealed(text: str, *, made_by: str = "", made_at_ms: int = 0) -> ClusterSecret:
    return ClusterSecret(
        name=secretbox.derive_key(text, "secret-name").hex()[: core.NAME_CHARS],
        sealed=secretbox.seal_for_cluster(text.encode(), purpose=signing_keys.PURPOSE),
        made_by=made_by[: core.PERSON_CHARS_MAX],
        made_at_ms=made_at_ms,
    )


def produce() -> list[dict[str, object]]:
    """Return accepted secrets for gossip."""
    if not conf.keys.label:
        return []
    now_ms = clock.now_ms()
    return [each.to_json() for each in signing_keys.known() if each.is_accepted(now_ms)]


def consume(sender: str, section: object) -> None:
    try:
        heard = core.secrets_from_json(section)
    except MalformedMessage as error:
        logger.warning("%s sent malformed secrets: %s", sender, error)
        return
    if heard and {each.name for each in heard} - set(Row.objects.values_list("name", flat=True)):
        absorb(heard)


def export() -> list[dict[str, object]]:
    """Return the accepted secrets for a node that was down during a rotation."""
    selectors.read()
    return produce()


def take(text: str) -> Progress:
    """Import what `rs3gw cluster_secret export` printed on a member, and sign with it."""
    try:
        heard = core.secrets_from_json(json.loads(text))
    except (ValueError, MalformedMessage):
        heard = ()
    if not any(map(signing_keys.unsealed, heard)):
        raise ClusterConflict(
            "This is not what `rs3gw cluster_secret export` prints on a member of this cluster."
        )
    absorb(heard)
    newest = max(heard, key=ClusterSecret.order)
    Row.objects.filter(name=newest.name, signs_from_ms=0).update(signs_from_ms=clock.now_ms())
    selectors.forget()
    return progress()
