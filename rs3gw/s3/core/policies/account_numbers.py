"""An account's number of 12 digits. It follows from the ID, so all regions agree on it."""

import re
from functools import lru_cache
from hashlib import sha256

NUMBER = re.compile(r"(?<![0-9])[0-9]{12}(?![0-9])")
_SMALLEST = 10**11


@lru_cache(maxsize=16_384)
def derive_number(account: str) -> str:
    """Return the number for an ID; an ID of 12 digits is its own number."""
    if NUMBER.fullmatch(account):
        return account
    digest = sha256(f"rs3gw account {account}".encode(errors="replace")).digest()
    return str(_SMALLEST + int.from_bytes(digest) % (9 * _SMALLEST))
