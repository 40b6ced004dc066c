"""Checks the people, tokens and targets that another region sends, as their kinds declare."""

from dataclasses import replace

from replication.core.events import ReplicationEvent
from replication.log import registers
from replication.regions.core import shares
from replication.regions.gate.core.refusal import Refusal

# The change counts as delivered: comparing the regions shows the name as taken.
NAME_TAKEN = Refusal("superseded")


def admit_register_event(event: ReplicationEvent) -> ReplicationEvent | Refusal:
    """Return the event of a register as this region stores it, or why it does not."""
    scope, name = str(event.payload["scope"]), str(event.payload["name"])
    sharing = registers.shared_scopes().get(scope)
    if sharing is None or sharing.admit is None:
        return event
    last = registers.kind_of(scope).last_write(name)
    value, stored = event.payload.get("value"), last.json if last else None
    if shares.stays_in_region(registers.shared_scopes(), scope, value):
        raise ValueError("it is not marked as shared")
    if scope == shares.TARGET_SCOPE:
        home = (value or event.payload).get("home")
        if not home or (stored is not None and stored.get("home") != home):
            return NAME_TAKEN
    elif scope != shares.PERSON_SCOPE and shares.stays_in_region(
        registers.shared_scopes(), scope, stored
    ):
        return NAME_TAKEN
    admitted = sharing.admit(name, value)
    if isinstance(admitted, Refusal):
        return admitted
    return replace(event, payload={**event.payload, "value": admitted})
