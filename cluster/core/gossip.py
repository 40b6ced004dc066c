"""Messages of a gossip round, and the choice of peers. Nothing here sends them.

Nodes first compare digests: while two tables are equal, a round is one short request and response.
"""

import random
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from cluster.core.membership import (
    INCARNATION_MAX,
    MalformedMessage,
    MemberRecord,
    Membership,
    parse_int_field,
    records_from_json,
)
from cluster.core.node import Liveness, NodeInfo

# A newer release may send more fields.
SECTIONS_MAX = 64
DIGEST_CHARS_MAX = 64


@dataclass(frozen=True, slots=True, kw_only=True)
class GossipMessage:
    """A message to a peer.

    Attributes:
        digest: Digest of the sender's table; "" asks for no comparison.
        records: Records that the receiver may lack.
        sections: Data of other packages, by name.
    """

    incarnation: int
    digest: str = ""
    records: tuple[MemberRecord, ...] = ()
    sections: Mapping[str, object] = field(default_factory=dict)

    def to_json(self) -> dict[str, object]:
        parts: dict[str, object] = {"incarnation": self.incarnation, "digest": self.digest}
        if self.records:
            parts["records"] = [record.to_json() for record in self.records]
        if self.sections:
            parts["sections"] = dict(self.sections)
        return parts


@dataclass(frozen=True, slots=True, kw_only=True)
class GossipReply:
    """The response. `records` is the whole table if the digests differ, else empty."""

    node_id: str
    incarnation: int
    digest: str
    records: tuple[MemberRecord, ...] = ()

    def to_json(self) -> dict[str, object]:
        message = GossipMessage(
            incarnation=self.incarnation, digest=self.digest, records=self.records
        )
        return {"node_id": self.node_id, **message.to_json()}


def choose_peers(
    peers: Sequence[NodeInfo], seed_addresses: Sequence[str], rng: random.Random
) -> tuple[str, ...]:
    """Return the addresses for this round: one random member and one random seed.

    Failed seeds, and those never met, are included: through them, two halves of a split region find
    each other again.
    """
    seed = rng.choice(seed_addresses) if seed_addresses else ""
    candidates = [p for p in peers if p.liveness != Liveness.FAILED] or list(peers)
    others = [p for p in candidates if p.address != seed]
    chosen = [rng.choice(others).address] if others else []
    return tuple([*chosen, seed] if seed else chosen)


def build_request(own_id: str, table: Membership, sections: Mapping[str, object]) -> GossipMessage:
    return GossipMessage(
        incarnation=known_incarnation(table, own_id), digest=table.digest(), sections=sections
    )


def build_reply(own_id: str, table: Membership, message: GossipMessage) -> GossipReply:
    """Return the reply of a node whose table already contains the message's records."""
    wants_table = bool(message.digest) and message.digest != table.digest()
    return GossipReply(
        node_id=own_id,
        incarnation=known_incarnation(table, own_id),
        digest=table.digest(),
        records=tuple(table) if wants_table else (),
    )


def build_follow_up(own_id: str, table: Membership, reply: GossipReply) -> GossipMessage | None:
    """Return the records that the responding node still lacks; None if there are none."""
    if reply.digest == table.digest():
        return None
    lacking = table.newer_than(Membership(reply.records))
    if not lacking:
        return None
    return GossipMessage(incarnation=known_incarnation(table, own_id), records=lacking)


def known_incarnation(table: Membership, node_id: str) -> int:
    record = table.get(node_id)
    return record.incarnation if record else 0


def message_from_json(data: object) -> GossipMessage:
    if not isinstance(data, dict):
        raise MalformedMessage
    digest, sections = data.get("digest", ""), data.get("sections", {})
    if not isinstance(digest, str) or len(digest) > DIGEST_CHARS_MAX:
        raise MalformedMessage("digest must be a short text.")
    if not isinstance(sections, dict) or len(sections) > SECTIONS_MAX:
        raise MalformedMessage(f"sections must be an object of at most {SECTIONS_MAX} entries.")
    return GossipMessage(
        incarnation=parse_int_field(data, "incarnation", INCARNATION_MAX),
        digest=digest,
        records=records_from_json(data.get("records", [])),
        sections=sections,
    )


def reply_from_json(data: object) -> GossipReply:
    if not isinstance(data, dict) or not isinstance(data.get("node_id"), str):
        raise MalformedMessage
    message = message_from_json(data)
    return GossipReply(
        node_id=data["node_id"],
        incarnation=message.incarnation,
        digest=message.digest,
        records=message.records,
    )
