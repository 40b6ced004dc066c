"""Lets the packages above check the people, tokens and targets that another region sends."""

from dataclasses import replace

from replication.core.events import ReplicationEvent
from replication.log import registers
from replication.regions.core import shares
from replication.regions.gate.core.refusal import Refusal
from rs3gw.common.slots import Slot

# Each gets the name and the value, with secrets sealed for this region, and returns the value to
# store. They raise `ValueError`, `LookupError` or `TypeError` if the value is malformed.
admit_person: Slot[[str, registers.Value], registers.Value | Refusal] = Slot()
admit_token: Slot[[str, registers.Value], registers.Value | Refusal] = Slot()
admit_used_code: Slot[[str, registers.Value], registers.Value | Refusal] = Slot()
admit_target: Slot[[str, registers.Value], registers.Value | Refusal] = Slot()
# The change counts as delivered: comparing the regions shows the name as taken.
NAME_TAKEN = Refusal("superseded")


def admit_register_event(event: ReplicationEvent) -> ReplicationEvent | Refusal:
    """Return the event of a register as this region stores it, or why it does not."""
    scope, name = str(event.payload["scope"]), str(event.payload["name"])
    check = {
        shares.PERSON_SCOPE: admit_person,
        shares.TOKEN_SCOPE: admit_token,
        shares.USED_CODE_SCOPE: admit_used_code,
        shares.TARGET_SCOPE: admit_target,
    }.get(scope)
    if check is None:
        return event
    value, stored = event.payload.get("value"), registers.read(scope, name)
    if shares.stays_in_region(scope, value):
        raise ValueError("it is not marked as shared")
    if scope == shares.TARGET_SCOPE:
        home = (value or event.payload).get("home")
        if not home or (stored is not None and stored.get("home") != home):
            return NAME_TAKEN
    elif scope != shares.PERSON_SCOPE and shares.stays_in_region(scope, stored):
        return NAME_TAKEN
    admitted = check(name, value)
    if isinstance(admitted, Refusal):
        return admitted
    return replace(event, payload={**event.payload, "value": admitted})
