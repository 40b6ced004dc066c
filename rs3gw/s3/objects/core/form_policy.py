"""The policy of an upload form: what a signed form allows its sender to store, and until when."""

import base64
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from rs3gw.s3.core.errors import S3Error

# Fields that need no condition in the policy.
_EXEMPT_FIELDS = frozenset({"awsaccesskeyid", "signature", "x-amz-signature", "policy", "file"})
_LITERAL = _EXEMPT_FIELDS | {
    "x-amz-algorithm",
    "x-amz-credential",
    "x-amz-date",
    "x-amz-security-token",
}
FILENAME = "${filename}"
# A checksum can only make the upload stricter.
_EXEMPT_PREFIXES = ("x-ignore-", "x-amz-checksum-")
_SIZE_RANGE = "content-length-range"
CONDITIONS_MAX = 200
_DATE = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,9})?(Z|[+-]\d\d:\d\d)?", re.ASCII)
_NUMBER = re.compile(r"[0-9]{1,18}")
# Escapes of S3 that JSON does not have; others are left alone.
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)
_S3_ESCAPES = {"$": "$", "v": r"\u000b"}


@dataclass(frozen=True, slots=True)
class FieldCondition:
    """The value of a form field, or its prefix."""

    name: str
    value: str
    is_prefix: bool = False

    def holds(self, given: str | None) -> bool:
        if given is None:
            return False
        if not self.is_prefix:
            return given == self.value
        if self.name == "content-type":
            # Each type of a list must have the prefix.
            return all(one.strip().startswith(self.value) for one in given.split(","))
        return given.startswith(self.value)


@dataclass(frozen=True, slots=True)
class PostPolicy:
    """A form's policy; `size_range` has the smallest and largest size of the file in bytes."""

    expires_at: datetime
    conditions: tuple[FieldCondition, ...]
    size_range: tuple[int, int] | None = None

    def check(self, fields: Mapping[str, str], *, bucket: str, now: datetime) -> None:
        """Refuse a form that the policy does not allow."""
        if now >= self.expires_at:
            raise _denied("Policy expired.")
        given = {**fields, "bucket": bucket}
        for condition in self.conditions:
            if not condition.holds(given.get(condition.name)):
                kind = "starts-with" if condition.is_prefix else "eq"
                raise _denied(
                    f'Policy Condition failed: ["{kind}", "${condition.name}", "{condition.value}"]'
                )
        covered = {condition.name for condition in self.conditions} | _EXEMPT_FIELDS
        extra = [
            name for name in fields if name not in covered and not name.startswith(_EXEMPT_PREFIXES)
        ]
        if extra:
            raise _denied(f"Extra input fields: {', '.join(sorted(extra))}")

    def check_size(self, size_bytes: int, *, is_whole: bool = True) -> None:
        """Refuse a file whose size is out of range; an unfinished one may only be too large."""
        if self.size_range is None:
            return
        least, greatest = self.size_range
        if size_bytes > greatest:
            raise S3Error(
                "EntityTooLarge", "Your proposed upload exceeds the maximum allowed object size."
            )
        if is_whole and size_bytes < least:
            raise S3Error(
                "EntityTooSmall",
                "Your proposed upload is smaller than the minimum allowed object size.",
            )


def with_filename(fields: Mapping[str, str], filename: str) -> dict[str, str]:
    """Return the fields with `${filename}` replaced, except in the signature.

    The policy is checked after that, against what will be stored.
    """
    return {
        name: value if name in _LITERAL else value.replace(FILENAME, filename)
        for name, value in fields.items()
    }


def _denied(reason: str) -> S3Error:
    return S3Error("AccessDenied", f"Invalid according to Policy: {reason}")


def _invalid(reason: str) -> S3Error:
    return S3Error("InvalidPolicyDocument", f"Invalid Policy: {reason}")


def parse_post_policy(encoded: str) -> PostPolicy:
    try:
        text = base64.b64decode("".join(encoded.split()), validate=True).decode("utf-8-sig")
        document = json.loads(_ESCAPE.sub(lambda m: _S3_ESCAPES.get(m[1], m[0]), text))
    except ValueError, RecursionError:
        raise _invalid("it is not base64-encoded JSON.") from None
    if not isinstance(document, dict):
        raise _invalid("it is not an object.")
    if "expiration" not in document:
        raise _invalid("Policy missing expiration.")
    expires_at = _parse_expiration(document["expiration"])
    conditions = document.get("conditions")
    if conditions is None:
        raise _invalid("Policy missing conditions.")
    if not isinstance(conditions, list) or len(conditions) > CONDITIONS_MAX:
        raise _invalid("Policy conditions must be a list.")
    field_conditions: list[FieldCondition] = []
    sizes: list[tuple[int, int]] = []
    for condition in conditions:
        if isinstance(condition, list) and condition and str(condition[0]).lower() == _SIZE_RANGE:
            sizes.append(_parse_size_range(condition))
        else:
            field_conditions += _parse_condition(condition)
    size_range = (max(s[0] for s in sizes), min(s[1] for s in sizes)) if sizes else None
    return PostPolicy(expires_at, tuple(field_conditions), size_range)


def _parse_expiration(value: Any) -> datetime:
    if not isinstance(value, str) or not _DATE.fullmatch(value):
        raise _invalid("Invalid 'expiration' value.")
    try:
        date = datetime.fromisoformat(value)
    except ValueError:
        raise _invalid("Invalid 'expiration' value.") from None
    return date if date.tzinfo else date.replace(tzinfo=UTC)


def _parse_size_range(condition: list[Any]) -> tuple[int, int]:
    sizes = condition[1:]
    is_number = [not isinstance(s, bool) and _NUMBER.fullmatch(str(s)) for s in sizes]
    if len(sizes) != 2 or not all(is_number):
        raise _invalid("content-length-range takes two whole numbers from 0.")
    return int(sizes[0]), int(sizes[1])


def _parse_condition(condition: Any) -> list[FieldCondition]:
    if isinstance(condition, dict):
        if not condition:
            raise _invalid("a condition is empty.")
        if not all(isinstance(value, str) for value in condition.values()):
            raise _invalid("the value of a condition is not a string.")
        return [FieldCondition(name.lower(), value) for name, value in condition.items()]
    if not isinstance(condition, list) or len(condition) != 3:
        raise _invalid("a condition must be an object or a list of three items.")
    kind, name, value = condition
    if not all(isinstance(one, str) for one in condition) or not name.startswith("$"):
        raise _invalid("a condition needs a field, written as $name, and a string.")
    if kind.lower() not in ("eq", "starts-with"):
        raise _invalid(f"{kind[:40]!a} is not a condition.")
    return [FieldCondition(name[1:].lower(), value, kind.lower() == "starts-with")]
