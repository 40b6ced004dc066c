"""Why the gate does not apply a change."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Refusal:
    """The gate's refusal of one change.

    Attributes:
        code: The result for the sender: `parked` or `retry` if it keeps the change.
        cause: A `Cause` or `SETTINGS_STAY`; "" if it need not be reported.
        message: For people on both sides.
        detail: A `refusals.core.Detail`.
    """

    code: str
    cause: str = ""
    message: str = ""
    detail: str = ""
