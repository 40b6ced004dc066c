"""The set of removed nodes, each with the writer id it had and the epoch of its removal.

`merge` is commutative, associative and idempotent, and nothing is ever deleted. So the epoch, the
highest of all removals, never falls. A removed node may join again with a new writer id.
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from cluster.core.config import NODE_ID
from cluster.core.membership import (
    ACTOR_MAX,
    INCARNATION_MAX,
    RECORDS_MAX,
    TEXT_CHARS_MAX,
    MalformedMessage,
    parse_int_field,
)

# Begins `removed_by` of the members that a restored region has taken for lost.
BY_RESTORE = "the restore of the region"


@dataclass(frozen=True, slots=True, kw_only=True)
class Removal:
    """A node that an operator removed while it was failed.

    Attributes:
        actor: Writer id of its data directory at that time.
        epoch: Membership epoch that the removal began, >= 1.
    """

    node_id: str
    actor: int
    epoch: int
    removed_by: str = ""
    at_ms: int = 0

    def order_key(self) -> tuple[int, int, str]:
        """Return the position in the total order of which `merge` keeps the greatest."""
        return self.epoch, self.at_ms, self.removed_by

    def to_json(self) -> dict[str, object]:
        return {
            "node_id": self.node_id,
            "actor": self.actor,
            "epoch": self.epoch,
            "by": self.removed_by,
            "at_ms": self.at_ms,
        }


class Removals:
    """An immutable set of removals, one for each node and writer id."""

    __slots__ = ("_by_writer",)

    def __init__(self, removals: Iterable[Removal] = ()) -> None:
        self._by_writer: dict[tuple[str, int], Removal] = {}
        for removal in removals:
            key = (removal.node_id, removal.actor)
            known = self._by_writer.get(key, removal)
            self._by_writer[key] = max(known, removal, key=Removal.order_key)

    def __iter__(self) -> Iterator[Removal]:
        return iter(self._by_writer.values())

    def __len__(self) -> int:
        return len(self._by_writer)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Removals) and self._by_writer == other._by_writer

    def __hash__(self) -> int:
        return hash(frozenset(self._by_writer.values()))

    @property
    def epoch(self) -> int:
        return max((removal.epoch for removal in self), default=0)

    @property
    def restored_ms(self) -> int:
        """When the region was last restored as one node; 0 if never."""
        return max((one.at_ms for one in self if one.removed_by == BY_RESTORE), default=0)

    def find(self, node_id: str, actor: int) -> Removal | None:
        return self._by_writer.get((node_id, actor))

    def merge(self, other: Removals) -> Removals:
        return Removals([*self, *other])

    def to_json(self) -> list[dict[str, object]]:
        """Return at most `RECORDS_MAX` removals, the latest."""
        latest = sorted(self, key=lambda r: (*r.order_key(), r.node_id, r.actor))[-RECORDS_MAX:]
        return [removal.to_json() for removal in latest]


def removals_from_json(data: object) -> Removals:
    if not isinstance(data, list) or len(data) > RECORDS_MAX:
        raise MalformedMessage
    return Removals(removal_from_json(item) for item in data)


def removal_from_json(data: object) -> Removal:
    """Return one removal; unknown fields are ignored."""
    if not isinstance(data, dict):
        raise MalformedMessage
    node_id, removed_by = data.get("node_id"), data.get("by", "")
    if not isinstance(node_id, str) or not NODE_ID.fullmatch(node_id):
        raise MalformedMessage(f"{node_id!r} is not a valid node name.")
    if not isinstance(removed_by, str) or len(removed_by) > TEXT_CHARS_MAX:
        raise MalformedMessage("by must be a short text.")
    epoch = parse_int_field(data, "epoch", INCARNATION_MAX)
    actor = parse_int_field(data, "actor", ACTOR_MAX)
    if not epoch or not actor:
        raise MalformedMessage("A removal must have an epoch and a writer id.")
    return Removal(
        node_id=node_id,
        actor=actor,
        epoch=epoch,
        removed_by=removed_by,
        at_ms=parse_int_field(data, "at_ms", INCARNATION_MAX),
    )
