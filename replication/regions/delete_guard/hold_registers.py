"""The registers that show held deletes on all nodes, and carry decisions about them."""

from collections.abc import Mapping
from typing import Any

from replication.log import registers
from replication.models import DeleteHold, HoldState
from rs3gw.common import clock, identity

HOLD_SCOPE = "delete-hold"
DECISION_SCOPE = "delete-decision"


def apply_hold(name: str, value: registers.Value) -> None:
    """Record the deletes that another node holds back."""
    message: Mapping[str, Any] = value or {}
    if not message or message["node"] == identity.load().node_id:
        # The holder's own row is authoritative, and may be newer.
        return
    since = clock.from_ms(message["since_ms"])
    stored = DeleteHold.objects.filter(name=name).first()
    copied = ("region", "is_outgoing", "bucket", "state", "held", "sample")
    fields = {field: message[field] for field in copied}
    fields |= {"node_id": message["node"], "held_since": since}
    if message["state"] != HoldState.HELD or stored is None or stored.held_since != since:
        fields["decision"] = ""
    DeleteHold.objects.update_or_create(name=name, defaults=fields)


def apply_decision(name: str, value: registers.Value) -> None:
    """Record an operator's decision about the deletes that are held now."""
    message: Mapping[str, Any] = value or {}
    since = clock.from_ms(message.get("since_ms", 0))
    DeleteHold.objects.filter(name=name, held_since=since, state=HoldState.HELD).update(
        decision=message.get("decision", ""),
        decided_by=message.get("author", ""),
        decided_at=clock.utcnow(),
    )
