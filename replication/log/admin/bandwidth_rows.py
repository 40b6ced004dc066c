"""Builds the table rows of the admin page "Bandwidth", one for each bandwidth limit.

A limit caps the bytes per second that replication sends to other regions (clusters at other sites).
Its *scope* says which traffic it covers: all traffic, or that of one region, one bucket or one
replication rule. A rule's limit is edited in the rule; any other limit has a form of its own.

A limit has a base rate, and may have a weekly *schedule* of time windows with other rates. A rate
of 0 means "no limit". An operator can *lift* (suspend) a limit until a given time.

A limit applies either to each node separately (`per_node`) or to all nodes together. To *convert* a
limit is to change it from the first kind to the second.
"""

from dataclasses import dataclass

from django.http import HttpRequest
from django.urls import reverse
from django.utils.safestring import SafeString

from replication.core.bandwidth_schedule_text import format_window
from replication.log.bucket_owners import is_limit_for_former_owner
from replication.log.sending.limit_overview import LimitInUse
from replication.log.status import member_limits
from replication.models import LimitScope
from rs3gw.common import clock
from rs3gw.common.units import format_rate
from rs3gw.common.web import row_ids
from rs3gw.common.web.admin import badge

# The Django permissions to edit a limit, and to edit a replication rule.
CHANGE_LIMIT = "replication.change_bandwidthlimit"
CHANGE_RULE = "replication.change_bucketreplicationconfig"


@dataclass(frozen=True, slots=True, kw_only=True)
class LimitRow:
    """The texts that the page shows for one limit.

    Attributes:
        key: `scope/name`, which identifies the limit on every node.
        url: The address of the form in which the limit, or its rule, is edited.
        state: An HTML badge with the limit that is in effect now.
        details: Further lines about the nodes and the schedule.
        current: The measured rate of the traffic that the limit covers, summed over all nodes.
        peak: The highest such rate that was measured.
        changed_by: Who has last changed the limit; "" for a limit that is set in a rule.
        may_convert: Whether to offer the button that converts the limit.
    """

    key: str
    title: str
    url: str
    state: SafeString
    details: list[str]
    current: str
    peak: str
    changed_by: str
    is_lifted: bool
    may_convert: bool


def permission_to_convert(scope: str) -> str:
    """Return the Django permission that is needed to convert a limit of this scope."""
    return CHANGE_RULE if scope == LimitScope.RULE else CHANGE_LIMIT


def describe(request: HttpRequest, used: LimitInUse) -> LimitRow:
    """Return the table row for a limit, with the buttons that the request's user may use.

    Args:
        used: The limit with its measured rates. `used.rule` is the replication rule that sets the
            limit, or None. `used.row` is the limit as a `BandwidthLimit` model instance, even if a
            rule sets the limit.
    """
    # `to_limit` turns the model instance into plain values, with times in Unix seconds.
    row, limit = used.row, used.row.to_limit()
    is_lifted = clock.now() < limit.lifted_until
    # `id_of` gives an id that is valid on every node, which a primary key is not.
    if used.rule is not None:
        url = reverse(
            "admin:replication_bucketreplicationconfig_change", args=[row_ids.id_of(used.rule)]
        )
    else:
        url = reverse("admin:replication_bandwidthlimit_change", args=[row_ids.id_of(row)])
    return LimitRow(
        key=row.key,
        title=row.title,
        url=url,
        state=_state(used, is_lifted=is_lifted),
        details=_details(used, is_lifted=is_lifted),
        current=format_rate(used.current_bytes_per_second),
        peak=format_rate(used.peak_bytes_per_second),
        changed_by="" if used.rule else row.changed_by,
        is_lifted=is_lifted,
        may_convert=limit.per_node and request.user.has_perm(permission_to_convert(row.scope)),
    )


def _state(used: LimitInUse, *, is_lifted: bool) -> SafeString:
    """Return a badge with the rate that a limit allows now, or with the reason why it is off."""
    # A bucket's limit ends when the bucket's name passes to another account.
    if is_limit_for_former_owner(used.row):
        return badge("Bucket has another owner", "off")
    if is_lifted:
        return badge(f"Lifted until {used.row.lifted_until:%Y-%m-%d %H:%M} UTC", "warn")
    # This is the rate of the schedule's current window, or else the base rate.
    allowed_rate = used.bytes_per_second_now
    return badge(format_rate(allowed_rate), "ok") if allowed_rate else badge("No limit", "off")


def _details(used: LimitInUse, *, is_lifted: bool) -> list[str]:
    """Return lines that say whether the nodes share a limit, and what it allows at other times.

    The list is empty for a limit that has neither a rate nor a schedule.
    """
    limit, node_count = used.row.to_limit(), member_limits.sharing_nodes()
    if not limit.is_set:
        return []
    allowed_rate = used.bytes_per_second_now
    sharing = "For each node" if limit.per_node else "For all nodes together"
    if limit.per_node and allowed_rate and node_count > 1:
        sharing += f": up to {format_rate(allowed_rate * node_count)} from {node_count} nodes"
    details = [sharing, *map(format_window, limit.schedule)]
    if limit.schedule or is_lifted:
        # This rate applies outside the schedule's windows, while the limit is not lifted.
        base_rate = limit.bytes_per_second
        details.append(f"Otherwise {format_rate(base_rate) if base_rate else 'no limit'}")
    return details
