"""Finds the time step that a one-time code belongs to (RFC 6238)."""

import base64
import hmac
from collections.abc import Iterable


def matching_time_step(code: str, secret: str, steps: Iterable[int]) -> int | None:
    """Return the step whose code this is, or None; `secret` is in Base32."""
    digits = "".join(filter(str.isdigit, code))
    key = base64.b32decode(secret, casefold=True)
    return next((step for step in steps if _code_at(key, step, len(digits)) == digits), None)


def _code_at(key: bytes, step: int, length: int) -> str:
    digest = hmac.digest(key, step.to_bytes(8), "sha1")
    offset = digest[-1] & 0x0F
    number = int.from_bytes(digest[offset : offset + 4]) & 0x7FFFFFFF
    return str(number % 10**length).zfill(length)
