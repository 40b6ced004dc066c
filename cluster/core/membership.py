"""The membership table, which nodes can merge in any order.

`merge` is commutative, associative and idempotent: of two records of a node, the greater one wins.
The higher incarnation comes first, then Left > Failed > Suspect > Alive. A node raises its
incarnation whenever it changes its own record, so its newest record beats every older rumour (SWIM,
Das et al. 2002). Two nodes that share a name by mistake can have different records with one
incarnation. Then the text of the record decides, so that all nodes still agree.
"""

import hashlib
import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from cluster.core.config import ADDRESS, NODE_ID
from cluster.core.node import Lifecycle
from rs3gw.common.errors import Rs3gwError

RECORDS_MAX = 1000
TEXT_CHARS_MAX = 255
METADATA_ITEMS_MAX = 32
INCARNATION_MAX = 2**62
ACTOR_MAX = 2**63 - 1


class MalformedMessage(Rs3gwError):
    """A peer sent something that is not a membership message."""

    code = "MalformedMessage"
    default_message = "The membership message is malformed."


class Status(StrEnum):
    """Reported state of a node; with the same incarnation, the later one in this list wins."""

    ALIVE = "alive"
    SUSPECT = "suspect"
    FAILED = "failed"
    LEFT = "left"


_RANKS = {status: rank for rank, status in enumerate(Status)}


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeAttributes:
    """A node's self-reported attributes.

    Attributes:
        is_member: Whether it has been active with its current data directory.
        actor: Writer id of its data directory.
    """

    region: str
    address: str
    lifecycle: Lifecycle = Lifecycle.STARTING
    is_member: bool = False
    actor: int = 0
    version: str = ""
    s3_url: str = ""
    admin_url: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict)

    def to_json(self) -> dict[str, object]:
        return {
            "region": self.region,
            "address": self.address,
            "state": self.lifecycle.value,
            "is_member": self.is_member,
            "actor": self.actor,
            "version": self.version,
            "s3_url": self.s3_url,
            "admin_url": self.admin_url,
            "metadata": dict(self.metadata),
        }

    def text(self) -> str:
        """Return the attributes as canonical text."""
        return json.dumps(self.to_json(), sort_keys=True)


@dataclass(frozen=True, slots=True, kw_only=True)
class MemberRecord:
    """The reported state of a node at one incarnation."""

    node_id: str
    incarnation: int
    status: Status
    facts: NodeAttributes

    def order_key(self) -> tuple[int, bool, str, int]:
        """Return the position in the total order of which `merge` keeps the greatest."""
        return *self.shared_key(), _RANKS[self.status]

    def shared_key(self) -> tuple[int, bool, str]:
        """Return the part of the order on which all nodes must agree."""
        return self.incarnation, self.status == Status.LEFT, self.facts.text()

    def to_json(self) -> dict[str, object]:
        return {
            "node_id": self.node_id,
            "incarnation": self.incarnation,
            "status": self.status.value,
            **self.facts.to_json(),
        }


def merge_records(ours: MemberRecord, theirs: MemberRecord) -> MemberRecord:
    assert ours.node_id == theirs.node_id
    return max(ours, theirs, key=MemberRecord.order_key)


def ignore_rumours(record: MemberRecord, *, is_heard_directly: bool) -> MemberRecord:
    """Ignore reports that a node is down while it answers this one."""
    if is_heard_directly and record.status in {Status.SUSPECT, Status.FAILED}:
        return replace(record, status=Status.ALIVE)
    return record


@dataclass(frozen=True, slots=True)
class Refutation:
    """How a node corrects a wrong report about itself.

    Attributes:
        incarnation: The new one, which beats the report.
        must_rejoin: The others removed this node while it was down, so its data may be too old.
    """

    incarnation: int
    must_rejoin: bool


def refute(own: MemberRecord, reported: MemberRecord) -> Refutation | None:
    """Return how to correct a report about this node; None if it is right."""
    assert own.node_id == reported.node_id
    if reported.order_key() <= own.order_key():
        return None
    was_removed = reported.status == Status.LEFT and own.status != Status.LEFT
    return Refutation(incarnation=reported.incarnation + 1, must_rejoin=was_removed)


class Membership:
    """An immutable table of member records, one for each node."""

    __slots__ = ("_digest", "_records")

    def __init__(self, records: Iterable[MemberRecord] = ()) -> None:
        self._records: dict[str, MemberRecord] = {}
        self._digest = ""
        for record in records:
            known = self._records.get(record.node_id)
            self._records[record.node_id] = merge_records(known, record) if known else record

    def __iter__(self) -> Iterator[MemberRecord]:
        return iter(self._records.values())

    def __len__(self) -> int:
        return len(self._records)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Membership) and self._records == other._records

    def __hash__(self) -> int:
        return hash(self.digest())

    def get(self, node_id: str) -> MemberRecord | None:
        return self._records.get(node_id)

    def merge(self, view: Membership) -> Membership:
        return Membership([*self, *view])

    def newer_than(self, view: Membership) -> tuple[MemberRecord, ...]:
        """Return the records that `view` lacks or has in an older state."""
        return tuple(
            record
            for record in self
            if (theirs := view.get(record.node_id)) is None
            or record.shared_key() > theirs.shared_key()
        )

    def digest(self) -> str:
        """Return a short text that is equal if two tables need no exchange.

        Suspect and Failed are observations of each node and are left out: two nodes that reach
        different peers would never stop exchanging their tables.
        """
        if not self._digest:
            lines = sorted(f"{record.node_id} {record.shared_key()}" for record in self)
            self._digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()[:32]
        return self._digest

    def to_json(self) -> list[dict[str, object]]:
        return [record.to_json() for record in self]


def records_from_json(data: object) -> tuple[MemberRecord, ...]:
    if not isinstance(data, list) or len(data) > RECORDS_MAX:
        raise MalformedMessage
    return tuple(record_from_json(item) for item in data)


def record_from_json(data: object) -> MemberRecord:
    """Return one record; unknown fields are ignored."""
    if not isinstance(data, dict):
        raise MalformedMessage
    node_id, address = parse_text_field(data, "node_id"), parse_text_field(data, "address")
    if not NODE_ID.fullmatch(node_id) or not ADDRESS.fullmatch(address):
        raise MalformedMessage(f"{node_id!r} at {address!r} is not a valid node name and address.")
    try:
        status, lifecycle = (
            Status(parse_text_field(data, "status")),
            Lifecycle(parse_text_field(data, "state")),
        )
    except ValueError as error:
        raise MalformedMessage(str(error)) from None
    facts = NodeAttributes(
        region=parse_text_field(data, "region"),
        address=address,
        lifecycle=lifecycle,
        is_member=data.get("is_member") is True,
        actor=parse_int_field(data, "actor", ACTOR_MAX),
        version=parse_text_field(data, "version"),
        s3_url=parse_text_field(data, "s3_url"),
        admin_url=parse_text_field(data, "admin_url"),
        metadata=_parse_labels(data.get("metadata", {})),
    )
    incarnation = parse_int_field(data, "incarnation", INCARNATION_MAX)
    return MemberRecord(node_id=node_id, incarnation=incarnation, status=status, facts=facts)


def parse_text_field(data: Mapping[str, object], name: str) -> str:
    """Return a string field of a message; "" if it is absent."""
    value = data.get(name, "")
    if not isinstance(value, str) or len(value) > TEXT_CHARS_MAX:
        raise MalformedMessage(f"{name} must be text of at most {TEXT_CHARS_MAX} characters.")
    return value


def parse_int_field(data: Mapping[str, object], name: str, maximum: int) -> int:
    """Return an integer field in [0, maximum]; 0 if it is absent."""
    value = data.get(name, 0)
    if not isinstance(value, int) or isinstance(value, bool) or not 0 <= value <= maximum:
        raise MalformedMessage(f"{name} must be a whole number from 0 to {maximum}.")
    return value


def _parse_labels(value: object) -> dict[str, str]:
    if not isinstance(value, dict) or len(value) > METADATA_ITEMS_MAX:
        raise MalformedMessage(f"metadata must hold at most {METADATA_ITEMS_MAX} labels.")
    for name, label in value.items():
        if not isinstance(label, str) or max(len(name), len(label)) > TEXT_CHARS_MAX:
            raise MalformedMessage(
                f"metadata must be texts of at most {TEXT_CHARS_MAX} characters."
            )
    return dict(value)
