"""Creates the notification targets that MinIO's buckets use, with MinIO's format and token."""

from collections.abc import Mapping
from typing import Any
from urllib.parse import urlsplit

from rs3gw.importing.minio.core.notification_rules import MinioTarget
from rs3gw.importing.minio.core.server_config import KINDS, ServerConfig
from rs3gw.importing.minio.import_report import Item, Report, Result, Skipped
from rs3gw.importing.minio.import_request import ImportRequest
from rs3gw.notifications import status, targets, webhook_and_broker_clients
from rs3gw.notifications.core import target_settings
from rs3gw.notifications.models import NotificationTarget

_LOOPBACK_HOSTS = ("localhost", "127.0.0.1", "::1")
_NO_TOKEN = "It sends no token. If its receiver expects MinIO's auth_token, set it on the target."  # noqa: S105


def import_targets(
    spec: ImportRequest, report: Report, names: Mapping[MinioTarget, str], config: ServerConfig
) -> None:
    for source, name in names.items():
        with report.item("target", name) as item:
            fields = config.target(source.kind, source.target_id, item.notes)
            stored = NotificationTarget.objects.filter(name=name).first()
            if stored is None:
                changes = _new_target_fields(spec, item, source, fields)
            else:
                changes = _existing_target_changes(spec, item, stored, fields or {})
            if changes:
                _validate_target(
                    name, (stored.to_fields() if stored else target_settings.DEFAULTS), changes
                )
                if not report.is_dry_run:
                    targets.save(name, changes, author=spec.author)


def _new_target_fields(
    spec: ImportRequest, item: Item, source: MinioTarget, fields: dict[str, Any] | None
) -> dict[str, Any]:
    if targets.TARGETS.last_write_hlc(item.name):
        raise Skipped("It was deleted here.")
    if source.kind not in KINDS:
        raise Skipped(
            f"rs3gw cannot send to {source.kind}. Add a webhook, NATS, AMQP or Redis target with "
            "this name, and import again."
        )
    if fields is None:
        raise Skipped(
            "MinIO does not show its address and token. Add the target with this name and MinIO's "
            "auth_token, and import again."
        )
    if urlsplit(fields["endpoint"]).hostname in _LOOPBACK_HOSTS:
        item.notes.append("Its address is a loopback address, so each node sends to itself.")
    if source.kind == "webhook" and not fields["token"]:
        item.notes.append(_NO_TOKEN)
    return fields | {"accounts": [spec.name]}


def _existing_target_changes(
    spec: ImportRequest, item: Item, stored: NotificationTarget, fields: Mapping[str, Any]
) -> dict[str, Any]:
    """Return MinIO's format and token for a target that exists, if no bucket uses it yet."""
    if not stored.allows(spec.name):
        raise Skipped(f"It exists here. Let the team {spec.name} use it, and import again.")
    item.result = Result.EXISTS
    changes: dict[str, Any] = {}
    kind, is_unused = (
        target_settings.kind_from_url(stored.endpoint),
        not status.target_status(stored).buckets,
    )
    if stored.message_format == target_settings.S3 and is_unused:
        is_list = kind == "redis" and fields.get("message_format") == target_settings.MINIO_ACCESS
        changes["message_format"] = (
            target_settings.MINIO_ACCESS if is_list else target_settings.MINIO
        )
        item.notes.append("The import switches it to MinIO's message format.")
    elif stored.message_format == target_settings.S3:
        item.notes.append(
            "Buckets here use it, so it keeps S3's message format: without EventName, Key, "
            "contentType and userMetadata. Choose the format minio if its receiver needs them."
        )
    if kind == "webhook" and not stored.sealed_token:
        # Another host must not learn the token.
        is_same_host = urlsplit(fields.get("endpoint", "")).hostname == _host_of(stored)
        if is_unused and is_same_host and fields.get("token"):
            changes["token"] = fields["token"]
            item.notes.append("The import gives it MinIO's token.")
        else:
            item.notes.append(_NO_TOKEN)
    return changes


def _host_of(target: NotificationTarget) -> str:
    return urlsplit(target.endpoint).hostname or ""


def _validate_target(name: str, before: Mapping[str, Any], changes: Mapping[str, Any]) -> None:
    """Raise the errors of saving a target, so that the dry run shows them."""
    fields = target_settings.validate_settings(
        name, {field: changes.get(field, before[field]) for field in before}
    )
    kind = target_settings.kind_from_url(fields["endpoint"])
    webhook_and_broker_clients.require_library(kind)
    if changes.get("token"):
        target_settings.check_token(changes["token"], kind)
