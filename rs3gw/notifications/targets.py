"""Creates, changes, tests and deletes notification targets, for every node of the region."""

import secrets
from collections.abc import Mapping
from typing import Any, NotRequired, TypedDict

from cluster import selectors as cluster
from replication.core.register_sharing import Comparison, Secrets, Sharing
from replication.log import registers
from replication.log.writes import register_writes, write_modes
from replication.models import Register, RegisterRevision
from replication.regions.core.shares import TARGET_SCOPE, Share
from rs3gw.common import clock, identity
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import Rs3gwError
from rs3gw.notifications import (
    queue,
    queue_sync,
    recovery,
    shared_targets,
    status,
    webhook_and_broker_clients,
)
from rs3gw.notifications.core import target_settings
from rs3gw.notifications.core.event_messages import test_message
from rs3gw.notifications.core.minio_messages import minio_test_message
from rs3gw.notifications.core.target_settings import TARGETS_MAX, BadTarget
from rs3gw.notifications.models import SECRET_PURPOSE, NotificationTarget
from rs3gw.storage import short_transactions
from rs3gw.storage.core.siblings import Stamp

DELETED_AT_ONCE_MAX = 2000
SCOPE = TARGET_SCOPE
FORMATS_FEATURE = "notification_formats"
_TOKEN = "token_secret"  # noqa: S105  (the name of a field)
WEBHOOK_SECRET_CHARS_MIN = 16


class TargetValue(TypedDict):
    endpoint: str
    target_secret: str
    accounts: list[str]
    topic: NotRequired[str]
    exchange: NotRequired[str]
    message_format: NotRequired[str]
    token_secret: NotRequired[str]
    home: NotRequired[str]
    is_enabled: NotRequired[bool]
    retention_days: NotRequired[int]
    queue_limit: NotRequired[int]


class NoSuchTarget(Rs3gwError):
    code = "NoSuchTarget"


def get(name: str) -> NotificationTarget:
    target = NotificationTarget.objects.filter(name=name).first() if name.isprintable() else None
    if target is None:
        raise NoSuchTarget(f"There is no notification target {name[:80]!a}.")
    return target


def allowed_targets(account: str) -> dict[str, NotificationTarget]:
    """Return the targets that the buckets of an account may use, by name."""
    return {one.name: one for one in NotificationTarget.objects.all() if one.allows(account)}


def save(name: str, changes: Mapping[str, Any], *, author: str) -> str:
    """Create a target, or change the given fields; return its secret if one was generated."""
    if older := cluster.nodes_without("notifications"):
        raise BadTarget(f"Upgrade {', '.join(older)} first: all nodes take part in notifications.")
    known = {one.name: one for one in NotificationTarget.objects.all()}
    former = known.get(name)
    if former is None and len(known) >= TARGETS_MAX:
        raise BadTarget(f"There are {TARGETS_MAX} targets already. Delete one first.")
    before = former.to_fields() if former else target_settings.DEFAULTS
    fields = target_settings.validate_settings(
        name, {field: changes.get(field, before[field]) for field in before}
    )
    kind = target_settings.kind_from_url(fields["endpoint"])
    webhook_and_broker_clients.require_library(kind)
    for account in {*fields["accounts"]} - {
        *before["accounts"],
        "root",
        target_settings.EVERY_ACCOUNT,
    }:
        user = registers.read("s3_user", account)
        if user is None or user["account_id"] not in ("", account):
            raise BadTarget(f"There is no account {account}.", "accounts")
    secret, generated = _resolve_secret(changes, former, fields)
    fields["target_secret"] = secretbox.seal_for_cluster(secret.encode(), purpose=SECRET_PURPOSE)
    if token := _resolve_token(changes, former, kind):
        fields[_TOKEN] = secretbox.seal_for_cluster(token.encode(), purpose=SECRET_PURPOSE)
    if (token or fields["message_format"] != target_settings.S3) and (
        older := cluster.nodes_without(FORMATS_FEATURE)
    ):
        raise BadTarget(
            f"Upgrade {', '.join(older)} first: it would send S3's format, and no token."
        )
    if home := shared_targets.owning_region(name):
        fields["home"] = home
    event = register_writes.put_register(scope=SCOPE, name=name, value=fields, author=author)
    write_modes.wait_for_members(event)
    return generated


def _resolve_secret(
    changes: Mapping[str, Any], former: NotificationTarget | None, fields: Mapping[str, Any]
) -> tuple[str, str]:
    """Return the secret that a target has after a change, and the same if it is generated."""
    kind = target_settings.kind_from_url(fields["endpoint"])
    secret, generated = changes.get("secret", ""), ""
    if not secret and former and target_settings.kind_from_url(former.endpoint) == kind:
        secret = secretbox.unseal(former.sealed_secret, purpose=SECRET_PURPOSE).decode()
    if not secret and kind == "webhook":
        secret = generated = secrets.token_urlsafe(32)
    if not secret and target_settings.needs_secret(fields):
        raise BadTarget("Enter the user's password as the secret.", "secret")
    if kind == "webhook" and len(secret) < WEBHOOK_SECRET_CHARS_MIN:
        raise BadTarget(
            f"The secret needs {WEBHOOK_SECRET_CHARS_MIN} characters or more.", "secret"
        )
    return secret, generated


def _resolve_token(changes: Mapping[str, Any], former: NotificationTarget | None, kind: str) -> str:
    """Return the token that a target has after a change; "" for none."""
    if token := str(changes.get("token", "")):
        target_settings.check_token(token, kind)
        return token
    if former and former.sealed_token and kind == "webhook" and changes.get("has_token", True):
        return secretbox.unseal(former.sealed_token, purpose=SECRET_PURPOSE).decode()
    return ""


def delete(name: str, *, author: str) -> None:
    """Delete a target that no bucket sends to, and the events that wait for it."""
    if buckets := status.target_status(get(name)).buckets:
        raise BadTarget(
            f"These buckets send events to {name}: {', '.join(buckets[:5])}. "
            "Remove their rules, or remove their accounts from the target."
        )
    discarded = queue.ranges_through_pending(name)
    register_writes.delete_register(scope=SCOPE, name=name, author=author)
    # A member that misses the delete must not pass its events to a later target of this name.
    queue.merge_done_ranges(name, [discarded])


def revoke_account(account: str, *, author: str) -> None:
    """Remove an account from all targets, so that a later account of its name inherits none."""
    for name, value in TARGETS.read_all().items():
        accounts = value["accounts"]
        if account in accounts:
            rest = {**value, "accounts": [other for other in accounts if other != account]}
            register_writes.put_register(scope=SCOPE, name=name, value=rest, author=author)


def revoke_deleted_accounts() -> None:
    """Remove accounts from all targets after a paired region with shared users deleted them."""
    lists = NotificationTarget.objects.values_list("accounts", flat=True)
    accounts = {account for accounts in lists for account in accounts}
    if accounts and not cluster.write_refusal_reason():
        deleted = Register.objects.filter(scope="s3_user", name__in=accounts, is_deleted=True)
        for account, author in list(deleted.values_list("name", "author")):
            revoke_account(account, author=author)


def delete_abandoned_queues() -> None:
    """Delete the events that were still waiting for removed targets."""
    removed = Register.objects.filter(scope=SCOPE, is_deleted=True)
    for name, removed_hlc in list(removed.values_list("name", "hlc")):
        short_transactions.delete_in_batches(queue.pending_rows(name).filter(hlc__lte=removed_hlc))


def apply_register(name: str, value: registers.Value) -> None:
    """Update the row of a target from its register."""
    if value is None:
        NotificationTarget.objects.filter(name=name).delete()
        # A long queue would hold the write lock; `delete_abandoned_queues` deletes the rest.
        newest = queue.pending_rows(name).order_by("-hlc").values("pk")[:DELETED_AT_ONCE_MAX]
        queue.pending_rows(name).filter(pk__in=newest).delete()
        return
    if not NotificationTarget.objects.filter(name=name).exists():
        # A new target must not get the events of a removed one with its name.
        earlier = RegisterRevision.objects.filter(register__scope=SCOPE, register__name=name)
        if removed := earlier.filter(is_deleted=True).order_by("-hlc").first():
            queue.pending_rows(name).filter(hlc__lte=removed.hlc).delete()
    fields = {
        field: value.get(field, default) for field, default in target_settings.DEFAULTS.items()
    }
    fields |= queue.HEALTHY
    fields["sealed_secret"] = _reencrypt_for_node(value["target_secret"])
    fields["sealed_token"] = _reencrypt_for_node(value[_TOKEN]) if _TOKEN in value else ""
    accounts = NotificationTarget.objects.filter(name=name).values_list("accounts", flat=True)
    allowed: Any = fields["accounts"]
    if set(allowed).difference(accounts.first() or ()):
        saved = Register.objects.get(scope=SCOPE, name=name)
        recovery.schedule_scan(Stamp(saved.actor, saved.seq, saved.hlc), target=name)
    NotificationTarget.objects.update_or_create(name=name, defaults=fields)


def _reencrypt_for_node(sealed: object) -> str:
    secret = secretbox.unseal_from_cluster(str(sealed), purpose=SECRET_PURPOSE)
    return secretbox.seal(secret, purpose=SECRET_PURPOSE)


def send_test(target: NotificationTarget, bucket: str = "") -> None:
    """Send a test message, or raise `TargetFailed`. Waiting events then follow at once.

    MinIO's consumers expect no test when a `bucket` gets a rule, so they only get a connection.
    """
    request_id, node = secrets.token_hex(8).upper(), identity.load().node_id
    with webhook_and_broker_clients.connect(target) as send:
        if target.message_format == target_settings.S3:
            send(test_message(bucket, request_id=request_id, node=node, now_ms=clock.now_ms()))
        elif not bucket:
            send(minio_test_message(request_id))
    NotificationTarget.objects.filter(pk=target.pk).update(next_attempt_at=0.0)


def skip_oldest_event(target: NotificationTarget) -> None:
    """Skip the oldest event of a failing target, to unblock the later ones."""
    head = queue_sync.sync_with_members(target.name).head
    if not head or not get(target.name).error:
        raise BadTarget(f"No event is failing at {target.name} now. Nothing was skipped.")
    queue.mark_done(target.name, head[:1])
    queue_sync.sync_with_members(target.name)


TARGETS = registers.Kind(
    SCOPE,
    TargetValue,
    apply=apply_register,
    sharing=Sharing(
        share=Share.TARGETS,
        compared_as=Comparison("targets", "Notification targets"),
        mark="home",
        secrets=Secrets(SECRET_PURPOSE, required=("target_secret",), optional=(_TOKEN,)),
        admit=shared_targets.validate_remote_target,
    ),
)
