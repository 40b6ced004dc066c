"""The overview's finding about a clock that was set back."""

from collections.abc import Iterator

from replication.clocks import clock_readings
from rs3gw.common import clock, identity
from rs3gw.common.units import format_duration
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding


def clock_findings() -> Iterator[Finding]:
    if ahead_ms := clock_readings.ahead_ms():
        node = identity.load().node_id
        yield declared.CLOCK_BEHIND.finding(
            f"The clock of {node} is {format_duration(ahead_ms / 1000)} behind its stored times",
            advice=f"It shows {clock.utcnow():%Y-%m-%d %H:%M} UTC. If that is wrong, "
            f"set the clock. If it is right, run “rs3gw clock --confirm” on {node}. Until then, "
            "new writes may be dated in the future and not be copied.",
        )
