"""The conditions that alert rules can watch, and how exactly their values are kept."""

import math

from rs3gw.conditions.core.condition import Condition, Subject, Unit
from rs3gw.conditions.core.declared import CONDITIONS, DISK_USED

MEASURES = {
    one.id: one
    for subject in Subject
    for one in CONDITIONS.values()
    if one.alerts and one.subject is subject
}
_TWO_DIGITS = 100.0
_SECONDS_MIN = 5.0


def highest_value(measure: Condition) -> float:
    if measure.unit is Unit.STATE:
        return 1.0
    # A quota can be exceeded.
    return 100.0 if measure is DISK_USED else math.inf


def round_down(measure: Condition, value: float) -> float:
    """Round a value down to two digits, so that small changes need no row.

    Seconds below 5 become 0. Rounding down keeps rules from firing early.
    """
    if measure.unit is Unit.SECONDS and value < _SECONDS_MIN:
        return 0.0
    grain = 1.0
    while value / grain >= _TWO_DIGITS:
        grain *= 10.0
    return max(0.0, value // grain * grain)
