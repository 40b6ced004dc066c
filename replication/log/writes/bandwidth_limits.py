"""Creates, changes, lifts and deletes the limits on the traffic that is sent to other regions.

The admin, the REST API and the configuration file call these functions. A limit is written as a
register named `scope/name`, a setting that is replicated to all nodes of the region. Applying the
register updates each node's `BandwidthLimit` row. A limit applies either to all nodes together (it
is shared) or to each node. To lift a limit is to suspend it until a given time.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NotRequired, TypedDict

from replication.core.bandwidth_schedule import BadLimit, check_rate, parse_schedule
from replication.log import bucket_owners, registers
from replication.log.errors import ControlError
from replication.log.status import selectors
from replication.log.writes.register_writes import write_register
from replication.models import (
    BandwidthLimit,
    BucketReplicationConfig,
    LimitScope,
    ReplicationRegion,
)
from rs3gw.common import clock
from rs3gw.common.slots import Slot
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

BANDWIDTH_SCOPE = "bandwidth"
# The longest and the default time, in seconds, for which a limit is lifted.
LIFT_SECONDS_MAX = 7 * 86_400
LIFT_SECONDS_DEFAULT = 3600


class LimitValue(TypedDict):
    """The value of a limit's register. `is_per_node` interprets a missing `per_node`."""

    bytes_per_second: int
    schedule: list[dict[str, Any]]
    # Stored before 0.3.0, when `schedule` had the same hours in UTC.
    zoned_schedule: NotRequired[list[dict[str, Any]]]
    lifted_until_ms: NotRequired[int]
    changed_by: NotRequired[str]
    per_node: NotRequired[bool]


# The registers of the limits. `replication.regions` copies them into the `BandwidthLimit` rows.
LIMITS = registers.Kind(BANDWIDTH_SCOPE, LimitValue)


# Makes the limit that is set in a rule a shared one. The arguments are the rule's name and the
# author. `rs3gw.wiring` connects it.
share_rule_limit: Slot[[str, str], None] = Slot()


def is_per_node(value: LimitValue) -> bool:
    """Return whether a stored limit applies to each node. All limits did before release 0.6.0."""
    return bool(value["bytes_per_second"] or value["schedule"]) and value.get("per_node", True)


class NodeBandwidth:
    """Reports the current and the peak rate of this node's replication, in bytes per second."""

    def current_rate(self) -> float:
        return selectors.replication_stats().bandwidth_bytes_per_second

    def peak_rate(self) -> float:
        return selectors.bandwidth_peak()


def save_limit(
    *,
    scope: str,
    name: str = "",
    bytes_per_second: int | None = None,
    schedule: Sequence[Mapping[str, Any]] | None = None,
    per_node: bool | None = None,
    author: str = "",
) -> BandwidthLimit:
    """Create or change a limit on what this region sends to others, and return its row.

    An argument that is None keeps its stored value.

    Args:
        scope: `node` for all of it, `region` for a region, `bucket` for a bucket.
        name: Name of the region or bucket; empty for `node`.
        bytes_per_second: 1024 or more; 0 for no limit.
        schedule: Limits at certain hours, as `bandwidth_schedule.parse_schedule` reads them;
            empty for none.
        per_node: Whether each node may send that much. By default the nodes share a new limit.

    Raises:
        ControlError: The name does not exist, or the limit is invalid.
    """
    if scope == LimitScope.RULE:
        raise ControlError("The limit of a rule is set in the rule: bandwidth_bytes_per_second.")
    _check_name(scope, name)
    if bytes_per_second is None and schedule is None and per_node is None:
        raise ControlError("Give bytes_per_second, a schedule or per_node.")
    stored = _current_limit(scope, name)
    bytes_per_second = stored.bytes_per_second if bytes_per_second is None else bytes_per_second
    schedule = stored.schedule if schedule is None else schedule
    try:
        check_rate(bytes_per_second)
        parse_schedule(schedule)
    except BadLimit as error:
        raise ControlError(str(error)) from None
    value = LimitValue(
        bytes_per_second=bytes_per_second,
        schedule=list(map(dict, schedule)),
        per_node=stored.per_node if per_node is None else per_node,
    )
    lifted_until = stored.lifted_until
    until_ms = int(lifted_until.timestamp() * 1000) if lifted_until else 0
    return _publish_limit(scope, name, value, until_ms, author)


def share_limit(*, scope: str, name: str = "", author: str = "") -> None:
    """Turn a limit for each node into a limit with the same rates that all nodes share.

    Raises:
        ControlError: There is no such limit.
    """
    _check_name(scope, name)
    if scope == LimitScope.RULE:
        share_rule_limit(name, author)
        return
    limit = _current_limit(scope, name)
    if not limit.to_limit().is_set:
        raise ControlError("This limit no longer exists. Add a new one under Bandwidth.")
    save_limit(scope=scope, name=name, per_node=False, author=author)


def delete_limit(*, limit: BandwidthLimit, author: str = "") -> None:
    """Delete a limit on all nodes."""
    write_register(LIMITS, f"{limit.scope}/{limit.name}", None, author=author)


def end_lift_of_rule(name: str, *, author: str = "") -> None:
    """Forget that a deleted rule's limit was lifted, so that no later rule inherits that."""
    for limit in BandwidthLimit.objects.filter(scope=LimitScope.RULE, name=name):
        delete_limit(limit=limit, author=author)


def lift_limit(*, scope: str, name: str = "", seconds: float, author: str = "") -> BandwidthLimit:
    """Lift a limit on every node for some time; it comes back by itself.

    Args:
        scope: `node`, `region`, `bucket` or `rule`.
        name: Name of the region, bucket or rule; empty for `node`.
        seconds: For how long, up to LIFT_SECONDS_MAX; 0 brings the limit back now.

    Raises:
        ControlError: The name does not exist, or the time is invalid.
    """
    if not 0 <= seconds <= LIFT_SECONDS_MAX:
        raise ControlError("A limit can be lifted for up to 7 days; 0 seconds applies it again.")
    _check_name(scope, name)
    limit = _current_limit(scope, name)
    value = LimitValue(
        bytes_per_second=limit.bytes_per_second, schedule=limit.schedule, per_node=limit.per_node
    )
    until_ms = clock.now_ms() + int(seconds * 1000) if seconds else 0
    return _publish_limit(scope, name, value, until_ms, author)


def _publish_limit(
    scope: str, name: str, value: LimitValue, lifted_until_ms: int, author: str
) -> BandwidthLimit:
    """Write a limit's register, and return the row that the write has updated on this node."""
    value = {**value, "lifted_until_ms": lifted_until_ms, "changed_by": author}
    write_register(LIMITS, f"{scope}/{name}", value, author=author)
    return BandwidthLimit.objects.get(scope=scope, name=name)


def _current_limit(scope: str, name: str) -> BandwidthLimit:
    """Return the stored limit, or an empty unsaved one if there is none that still applies."""
    limit = BandwidthLimit.objects.filter(scope=scope, name=name).first()
    return (
        BandwidthLimit()
        if limit is None or bucket_owners.is_limit_for_former_owner(limit)
        else limit
    )


def _check_name(scope: str, name: str) -> None:
    """Raise `ControlError` unless the scope is valid and the region, bucket or rule exists."""
    named = {
        LimitScope.REGION.value: ReplicationRegion.objects.filter(name=name),
        LimitScope.BUCKET.value: Bucket.objects.filter(name=name, state__in=SERVED_STATES),
        LimitScope.RULE.value: BucketReplicationConfig.objects.filter(name=name),
    }
    if scope == LimitScope.NODE:
        if name:
            raise ControlError("A node limit takes no name: it applies to all that the nodes send.")
    elif scope not in named:
        raise ControlError(f"The scope of a limit must be one of {', '.join(LimitScope.values)}.")
    elif not name:
        raise ControlError(f"Enter the name of the {scope}.")
    elif not named[scope].exists():
        raise ControlError(f"There is no {scope} {name!r}.")
