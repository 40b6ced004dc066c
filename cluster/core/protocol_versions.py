"""Versions of the wire protocol that this release speaks.

A region is upgraded node by node, so two releases talk to each other for a while. A node reports
its versions as `oldest-newest`; one that reports none speaks version 1 only.
"""

import re

OLDEST = 1
NEWEST = 2
VERSION_1_ONLY = "1-1"
HEADER = "X-Rs3gw-Protocol"
_RANGE = re.compile(r"([0-9]{1,4})-([0-9]{1,4})")


def supported_range() -> str:
    return f"{OLDEST}-{NEWEST}"


def advertised_range() -> str:
    """Return the versions that this node reports; "" for version 1 only."""
    return "" if supported_range() == VERSION_1_ONLY else supported_range()


def negotiate(theirs: str) -> int:
    """Return the newest version that both speak; 0 if there is none."""
    oldest, newest = _parse_range(theirs)
    version = min(NEWEST, newest)
    return version if version >= max(OLDEST, oldest) else 0


def is_older(theirs: str) -> bool:
    """Return whether a peer without a common version is the one to upgrade."""
    return _parse_range(theirs)[1] < OLDEST


def _parse_range(theirs: str) -> tuple[int, int]:
    match = _RANGE.fullmatch(theirs or VERSION_1_ONLY)
    return (int(match[1]), int(match[2])) if match else (0, 0)
