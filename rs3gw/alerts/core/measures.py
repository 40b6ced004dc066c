"""Measures for alert rules. Each measure is 0 if all is well, and higher the worse it is."""

from dataclasses import dataclass
from enum import StrEnum

from rs3gw.common.units import format_duration


class Unit(StrEnum):
    COUNT = "count"
    SECONDS = "seconds"
    PERCENT = "percent"
    STATE = "state"


@dataclass(frozen=True, slots=True, kw_only=True)
class Measure:
    """A metric that rules can watch.

    Attributes:
        sentence: Template of the alert text, with `{node}`, `{about}` and `{value}`.
        is_of_region: Whether all nodes see the same value, so that one node alerts for all.
        is_on_overview: Whether the overview already shows it, with buttons.
    """

    name: str
    title: str
    unit: Unit
    sentence: str
    is_of_region: bool = False
    is_on_overview: bool = False


_ALL = (
    Measure(
        name="node_failed",
        title="Nodes of the region that do not answer",
        unit=Unit.STATE,
        sentence="{about} does not answer",
        is_of_region=True,
        is_on_overview=True,
    ),
    Measure(
        name="region_lost",
        title="Paired regions that do not answer, or cannot reach this one",
        unit=Unit.STATE,
        sentence="Contact with the region {about} is lost",
        is_of_region=True,
        is_on_overview=True,
    ),
    Measure(
        name="no_quorum",
        title="A majority of the nodes is unreachable",
        unit=Unit.STATE,
        sentence="{node} cannot reach a majority of the nodes",
    ),
    Measure(
        name="node_evicted",
        title="Nodes that were down for too long",
        unit=Unit.STATE,
        sentence="{about} was down for too long and must join again",
        is_of_region=True,
        is_on_overview=True,
    ),
    Measure(
        name="certificate_ends",
        title="A certificate expires in 14 days or less",
        unit=Unit.STATE,
        sentence="A certificate of {node} expires in 14 days or less",
        is_on_overview=True,
    ),
    Measure(
        name="oldest_waiting",
        title="Age of the oldest change that waits for a node or region",
        unit=Unit.SECONDS,
        sentence="A change has waited on {node} for {value} to reach {about}",
    ),
    Measure(
        name="drill_failed",
        title="The last fail-over drill failed",
        unit=Unit.STATE,
        sentence="The last fail-over drill with {about} failed",
        is_of_region=True,
        is_on_overview=True,
    ),
    Measure(
        name="target_missed",
        title="Time by which a rule misses its RPO target",
        unit=Unit.SECONDS,
        sentence="The rule {about} misses its RPO target on {node} by {value}",
        is_on_overview=True,
    ),
    Measure(
        name="parked",
        title="Changes that a destination refuses",
        unit=Unit.COUNT,
        sentence="{about} refuses changes from {node}: {value}",
        is_on_overview=True,
    ),
    Measure(
        name="left_alone",
        title="Sending to a failing destination has stopped",
        unit=Unit.STATE,
        sentence="{node} has stopped sending to {about}",
    ),
    Measure(
        name="lanes_given_up",
        title="Lanes to regions that need a new copy",
        unit=Unit.COUNT,
        sentence="{about} was down for too long and needs a new copy from {node}",
    ),
    Measure(
        name="held_deletes",
        title="Deletes from other regions that wait for approval",
        unit=Unit.COUNT,
        sentence="Deletes from another region wait for approval: {value}",
        is_of_region=True,
        is_on_overview=True,
    ),
    Measure(
        name="open_conflicts",
        title="Conflicts that wait for a decision",
        unit=Unit.COUNT,
        sentence="Conflicts wait for a decision: {value}",
        is_of_region=True,
        is_on_overview=True,
    ),
    Measure(
        name="set_aside_writes",
        title="Conflicts of conditional writes, or of an expiry with tags or locks",
        unit=Unit.COUNT,
        sentence="Conflicts on {node} in which a confirmed write was set aside: {value}",
        is_on_overview=True,
    ),
    Measure(
        name="bodies_lost",
        title="Objects without a readable copy",
        unit=Unit.COUNT,
        sentence="{node} found no readable copy of objects: {value}",
        is_on_overview=True,
    ),
    Measure(
        name="class_fails",
        title="Storage classes in which objects cannot be moved or deleted",
        unit=Unit.STATE,
        sentence="{node} cannot move or delete objects in the storage class {about}",
    ),
    Measure(
        name="placement_broken",
        title="Placement requirements that cannot be met",
        unit=Unit.COUNT,
        sentence="Objects have too few copies, or copies in the same zone",
        is_of_region=True,
        is_on_overview=True,
    ),
    Measure(
        name="rebuild_withheld",
        title="Rebuilding copies of failed nodes is on hold",
        unit=Unit.STATE,
        sentence="{node} does not rebuild the copies of failed nodes",
        is_on_overview=True,
    ),
    Measure(
        name="quarantined",
        title="Objects that wait in quarantine for a decision",
        unit=Unit.COUNT,
        sentence="Objects wait in the quarantine of {node}: {value}",
        is_on_overview=True,
    ),
    Measure(
        name="tombstones_held",
        title="Records of deletes that cannot be cleaned up",
        unit=Unit.STATE,
        sentence="{node} has not cleaned up deletes for a long time",
    ),
    Measure(
        name="scrub_age",
        title="Time since the last complete check of stored data",
        unit=Unit.SECONDS,
        sentence="{node} last checked all of its stored data {value} ago",
    ),
    Measure(
        name="disk_used",
        title="Used disk space",
        unit=Unit.PERCENT,
        sentence="The disk of {node} is {value} full",
    ),
    Measure(
        name="disk_failed",
        title="Disks that have failed",
        unit=Unit.STATE,
        sentence="The disk {about} of {node} has failed",
        is_on_overview=True,
    ),
    Measure(
        name="disk_limited",
        title="Disks that are full or slow",
        unit=Unit.STATE,
        sentence="The disk {about} of {node} is full or slow",
        is_on_overview=True,
    ),
    Measure(
        name="quota_used",
        title="Part of the quota of a bucket or account that is in use",
        unit=Unit.PERCENT,
        sentence="{about} uses {value} of its quota",
        is_of_region=True,
    ),
    Measure(
        name="notification_fails",
        title="Notification targets that do not accept events",
        unit=Unit.STATE,
        sentence="The notification target {about} does not accept events",
        is_of_region=True,
    ),
    Measure(
        name="notification_lag",
        title="Age of the oldest event that waits for a notification target",
        unit=Unit.SECONDS,
        sentence="An event has waited for {value} to reach the notification target {about}",
        is_of_region=True,
    ),
    Measure(
        name="notification_drops",
        title="Notification targets whose events were dropped in the last hour",
        unit=Unit.STATE,
        sentence="Events for the notification target {about} were dropped",
        is_of_region=True,
    ),
    Measure(
        name="task_hangs",
        title="Background tasks that hang",
        unit=Unit.STATE,
        sentence="The background task {about} hangs on {node}",
        is_on_overview=True,
    ),
    Measure(
        name="task_fails",
        title="Background tasks that keep failing",
        unit=Unit.STATE,
        sentence="The background task {about} keeps failing on {node}",
        is_on_overview=True,
    ),
    Measure(
        name="task_not_running",
        title="Background tasks that do not run",
        unit=Unit.STATE,
        sentence="The background task {about} does not run on {node}",
        is_on_overview=True,
    ),
    Measure(
        name="channel_fails",
        title="Channels that do not accept alerts",
        unit=Unit.STATE,
        sentence="{node} cannot send alerts to the channel {about}",
    ),
)
MEASURES = {measure.name: measure for measure in _ALL}
_TWO_DIGITS = 100.0
_SECONDS_MIN = 5.0


def round_down(measure: Measure, value: float) -> float:
    """Round a value down to two digits, so that small changes need no row.

    Seconds below 5 become 0. Rounding down keeps rules from firing early.
    """
    if measure.unit is Unit.SECONDS and value < _SECONDS_MIN:
        return 0.0
    grain = 1.0
    while value / grain >= _TWO_DIGITS:
        grain *= 10.0
    return max(0.0, value // grain * grain)


def format_value(unit: Unit, value: float) -> str:
    if unit is Unit.SECONDS:
        return format_duration(value) if value else "0 s"
    if unit is Unit.PERCENT:
        return f"{value:.0f} %"
    if unit is Unit.STATE:
        return "yes" if value else "no"
    return f"{value:,.0f}"
