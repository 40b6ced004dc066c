"""Compares two values for the audit log, without their secrets."""

import re
from collections.abc import Mapping
from typing import Any

_SECRET_NAME = re.compile("secret|password|token|pairing_key|credential", re.IGNORECASE)
TEXT_MAX = 500


def differences(
    before: Mapping[str, Any] | None, after: Mapping[str, Any] | None, *, sealed_prefix: str
) -> dict[str, list[Any]]:
    """Return each field that changed, with its old and new value; secrets are replaced."""
    old, new = before or {}, after or {}
    return {
        name: [
            _redacted(name, old.get(name), sealed_prefix),
            _redacted(name, new.get(name), sealed_prefix),
        ]
        for name in sorted({*old, *new})
        if old.get(name) != new.get(name)
    }


def _redacted(name: str, value: Any, sealed_prefix: str) -> Any:
    if value in (None, ""):
        return value
    is_secret = _SECRET_NAME.search(name)
    if is_secret or (isinstance(value, str) and value.startswith(sealed_prefix)):
        return "(secret)"
    if isinstance(value, Mapping):
        return {key: _redacted(str(key), content, sealed_prefix) for key, content in value.items()}
    if isinstance(value, list):
        return [_redacted("", content, sealed_prefix) for content in value]
    if isinstance(value, str) and len(value) > TEXT_MAX:
        return value[: TEXT_MAX - 1] + "…"
    return value
