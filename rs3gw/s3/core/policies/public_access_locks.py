"""The blocks of public access that staff have set, and who may lift each."""

import json
from collections.abc import Mapping
from dataclasses import asdict
from enum import IntEnum

from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.ownership import PublicAccessBlock

SETTING = "public_access_lock"
_FLAGS = tuple(asdict(PublicAccessBlock()))


class Rank(IntEnum):
    """Who changes a block. Nobody lifts that of a higher rank."""

    ACCOUNT = 0
    OPERATOR = 1
    ADMIN = 2


# By the name of a field of `PublicAccessBlock`.
Locks = Mapping[str, Rank]


def from_text(text: str) -> Locks:
    """Return stored locks; a text that cannot be read locks everything."""
    try:
        stored = json.loads(text or "{}")
        return {flag: Rank[stored[flag]] for flag in _FLAGS if flag in stored}
    except ValueError, LookupError, TypeError:
        return dict.fromkeys(_FLAGS, Rank.ADMIN)


def to_text(locks: Locks) -> str:
    return json.dumps({flag: rank.name for flag, rank in locks.items()}) if locks else ""


def as_block(locks: Locks) -> PublicAccessBlock:
    return PublicAccessBlock(**dict.fromkeys(locks, True))


def after_saving(locks: Locks, wanted: PublicAccessBlock, by: Rank) -> Locks:
    """Return the locks once somebody has saved a block, or raise AccessDenied."""
    is_on = asdict(wanted)
    if lifted := [flag for flag, rank in locks.items() if rank > by and not is_on[flag]]:
        who = max(locks[flag] for flag in lifted).name.lower()
        names = ", ".join(flag.title().replace("_", "") for flag in lifted)
        raise S3Error(
            "AccessDenied",
            f"An {who} has blocked public access to this bucket. Keep {names} on, or ask an "
            f"{who} to lift the block.",
        )
    ranks = {flag: max(by, locks.get(flag, by)) for flag in _FLAGS if is_on[flag]}
    return {flag: rank for flag, rank in ranks.items() if rank}
