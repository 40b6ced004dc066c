"""An HMAC chain that reveals changed or removed entries.

Each entry's `code` is an HMAC of its content and the previous entry's code. The database alone does
not reveal the key.
"""

import hashlib
import hmac
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

BEGINNING = "0" * 64


@dataclass(frozen=True, slots=True)
class ChainLink:
    number: int
    content: Mapping[str, Any]
    code: str


def entry_hmac(key: bytes, previous: str, number: int, content: Mapping[str, Any]) -> str:
    """Return the code of an entry; `previous` is the code of the entry before it."""
    text = json.dumps([previous, number, content], sort_keys=True, separators=(",", ":"))
    return hmac.new(key, text.encode(), hashlib.sha256).hexdigest()


def chain_ends_hmac(key: bytes, trimmed: tuple[int, str], newest: tuple[int, str]) -> str:
    """Return the HMAC of both ends of the chain, which reveals truncation."""
    return hmac.new(key, json.dumps(["ends", trimmed, newest]).encode(), hashlib.sha256).hexdigest()


def find_broken_link(
    key: bytes, previous: str, number: int, links: Iterable[ChainLink]
) -> int | None:
    """Return the number of the first entry that does not follow the previous one; None for none."""
    for link in links:
        wanted = entry_hmac(key, previous, number, link.content)
        if link.number != number or not hmac.compare_digest(link.code.encode(), wanted.encode()):
            return number
        previous, number = link.code, number + 1
    return None
