"""The registers that show held deletes on all nodes, and carry decisions about them."""

from typing import TypedDict

from replication.log import registers
from replication.models import DeleteHold, HoldState
from rs3gw.common import clock, identity

HOLD_SCOPE = "delete-hold"
DECISION_SCOPE = "delete-decision"


class HoldValue(TypedDict):
    node: str
    region: str
    bucket: str
    state: str
    is_outgoing: bool
    held: int
    since_ms: int
    sample: list[str]


class DecisionValue(TypedDict):
    since_ms: int
    decision: str
    author: str


def apply_hold(name: str, message: HoldValue | None) -> None:
    """Record the deletes that another node holds back."""
    if not message or message["node"] == identity.load().node_id:
        # The holder's own row is authoritative, and may be newer.
        return
    since = clock.from_ms(message["since_ms"])
    stored = DeleteHold.objects.filter(name=name).first()
    fields: dict[str, object] = {
        field: message[field]
        for field in ("region", "is_outgoing", "bucket", "state", "held", "sample")
    }
    fields |= {"node_id": message["node"], "held_since": since}
    if message["state"] != HoldState.HELD or stored is None or stored.held_since != since:
        fields["decision"] = ""
    DeleteHold.objects.update_or_create(name=name, defaults=fields)


def apply_decision(name: str, value: DecisionValue | None) -> None:
    """Record an operator's decision about the deletes that are held now."""
    if value is None:
        return
    since = clock.from_ms(value["since_ms"])
    DeleteHold.objects.filter(name=name, held_since=since, state=HoldState.HELD).update(
        decision=value["decision"],
        decided_by=value["author"],
        decided_at=clock.utcnow(),
    )


HOLDS = registers.Kind(HOLD_SCOPE, HoldValue, apply=apply_hold)
DECISIONS = registers.Kind(DECISION_SCOPE, DecisionValue, apply=apply_decision)
