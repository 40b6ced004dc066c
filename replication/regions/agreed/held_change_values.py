"""Reads the registers of held changes; `standby.held_changes` explains and writes them."""

from collections.abc import Mapping
from typing import Any, NotRequired, TypedDict

from replication.log import registers
from rs3gw.common import cache
from rs3gw.storage.models import Bucket

DELETION = "deletion"


class Details(TypedDict):
    """What is known of a change when it is held.

    Attributes:
        subject: Tells the held locks of a bucket apart.
        can_undo: Whether a deletion is carried out without approval, and its objects are kept.
        seen: For a deletion without its `event`: the changes of the bucket that it knew of.
    """

    region: str
    author: str
    description: str
    event: NotRequired[dict[str, Any]]
    subject: NotRequired[str]
    can_undo: NotRequired[bool]
    seen: NotRequired[dict[str, int]]


class HeldValue(Details):
    kind: str
    state: str
    incarnation: str
    hlc: int
    decided_by: NotRequired[str]
    created_hlc: NotRequired[int]


HELD_CHANGES = registers.Kind("held-change", HeldValue)
any_held_change = HELD_CHANGES.prepared(limit=1)


def register_name(bucket: Bucket, kind: str) -> str:
    return f"{bucket.name}/{kind}"


def last_of_name(bucket: Bucket, kind: str) -> HeldValue | None:
    """Return the last held change of a kind for a bucket's name, from a cache."""
    return _stored_values("").get(register_name(bucket, kind))


@cache.cached
def _stored_values(_: str) -> Mapping[str, HeldValue]:
    return HELD_CHANGES.read_all() if any_held_change() else {}
