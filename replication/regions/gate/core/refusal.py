"""Why the gate does not apply a change."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Refusal:
    """The gate's answer to one change.

    Attributes:
        code: The result for the sender: `parked` or `retry` if it keeps the change.
        cause: A `Cause` or `SETTINGS_STAY`; "" if nobody needs to be told.
        message: For people on both sides.
    """

    code: str
    cause: str = ""
    message: str = ""
