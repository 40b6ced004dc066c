"""Readable text for audit entries: `Created rule “photos”`, not `POST /admin/…/add/`."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

from rs3gw.common.units import format_exact_duration, format_exact_rate, format_exact_size

Change = Mapping[str, Any]
SHOWN_MAX = 3
_LOGIN_ACTIONS = {"login": "Login", "logout": "Logout", "token": "Login for a token"}
_NAMES = {
    "bucketreplicationconfig": "rule",
    "replicationgrant": "grant",
    "replicationregion": "region",
    "bandwidthlimit": "bandwidth limit",
    "conflictrecord": "conflict",
    "storageclass": "storage class",
    "peerlink": "link",
    "jointoken": "join token",
    "accesskey": "access key",
    "2fa": "second factor",
    "rpo": "RPO target",
    "sealed": "secret",
    "bytes_per_second": "limit",
}
_IGNORED_PATH_PARTS = {
    "",
    "admin",
    "api",
    "auth",
    "replication",
    "storage",
    "cluster",
    "s3",
    "steer",
    "totp",
}
_BOOKKEEPING = (
    "revision",
    "_since_ms",
    "since_hlc",
    "created_ms",
    "granted_ms",
    "saved_in",
    "changed_by",
)
_UNITS = {
    "bytes_per_second": format_exact_rate,
    "_bytes": format_exact_size,
    "_seconds": format_exact_duration,
}


def summary(action: str, changes: Sequence[Change]) -> str:
    sentences = list(
        dict.fromkeys(f"{_verb(one)} {_subject(one)}" for one in changes if one["fields"])
    )
    if sentences:
        more = f" and {len(sentences) - SHOWN_MAX} more" if len(sentences) > SHOWN_MAX else ""
        return "; ".join(sentences[:SHOWN_MAX]) + more
    method, _, path = action.partition(" ")
    if not path:
        return f"Ran the command {action}"
    parts = [_NAMES.get(part, part) for part in path.split("/") if part not in _IGNORED_PATH_PARTS]
    parts += {"GET": ["open"], "DELETE": ["delete"]}.get(method, [])
    text = " › ".join(parts)
    return _LOGIN_ACTIONS.get(text, text[:1].upper() + text[1:]) or action


def _subject(change: Change) -> str:
    kind, _, inside = change["what"].partition(":")
    return f"{kind}{' setting' if inside else ''} “{change['name'].rstrip('/')}”"


def _verb(change: Change) -> str:
    before, after = zip(*change["fields"].values(), strict=True)
    if all(value is None for value in before):
        return "Created"
    return "Deleted" if all(value is None for value in after) else "Changed"


def change_rows(changes: Sequence[Change]) -> list[tuple[str, ...]]:
    """Return the subject, field, old and new value of all that changed."""
    return [
        (_subject(change), _field_label(field), *(_format_value(field, value) for value in values))
        for change in changes
        for field, values in change["fields"].items()
        if not field.endswith(_BOOKKEEPING)
    ]


def _field_label(field: str) -> str:
    for unit in ("_bytes_per_second", "_bytes", "_seconds"):
        field = field.removesuffix(unit)
    text = _NAMES.get(field, field).removeprefix("is_").replace("_", " ")
    return text[:1].upper() + text[1:]


def _format_value(field: str, value: Any) -> str:
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, dict):
        return ", ".join(
            f"{_field_label(name)}: {_format_value(name, item) or '–'}"
            for name, item in value.items()
        )
    if isinstance(value, list):
        return "; ".join(_format_value(field, item) for item in value)
    if value is None or isinstance(value, str):
        return value or ""
    write: Any = next((f for unit, f in _UNITS.items() if field.endswith(unit)), json.dumps)
    return str(write(value))
