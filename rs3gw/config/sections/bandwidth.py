"""Bandwidth limits by scope: `node`, `region/NAME` or `bucket/NAME`.

Lifting a limit for a while is not part of the configuration.
"""

from replication.core.schedule import check_rate, parse_schedule
from replication.log import bandwidth
from replication.models import BandwidthLimit, LimitScope
from rs3gw.config.core.document import Fields, Kind
from rs3gw.config.sections.section import Order, Section

_SCOPES = (LimitScope.NODE, LimitScope.REGION, LimitScope.BUCKET)


def _check(name: str, fields: Fields) -> Fields:
    scope, _, limited = name.partition("/")
    if scope not in _SCOPES or bool(limited) == (scope == LimitScope.NODE):
        raise ValueError("the name must be node, region/NAME or bucket/NAME")
    check_rate(fields["bytes_per_second"])
    parse_schedule(fields["schedule"])
    if not fields["bytes_per_second"] and not fields["schedule"]:
        raise ValueError("it limits nothing: give bytes_per_second or a schedule, or leave it out")
    return fields


def _read() -> dict[str, Fields]:
    return {
        f"{limit.scope}/{limit.name}".rstrip("/"): {
            "bytes_per_second": limit.bytes_per_second,
            "schedule": limit.schedule,
        }
        for limit in BandwidthLimit.objects.filter(scope__in=_SCOPES)
        if limit.bytes_per_second or limit.schedule
    }


def _save(order: Order) -> None:
    scope, _, limited = order.change.name.partition("/")
    bandwidth.save_limit(scope=scope, name=limited, **order.change.after, author=order.author)


def _remove(order: Order) -> None:
    scope, _, limited = order.change.name.partition("/")
    limit = BandwidthLimit.objects.get(scope=scope, name=limited)
    bandwidth.delete_limit(limit=limit, author=order.author)


BANDWIDTH = Section(
    kind=Kind(
        section="bandwidth",
        noun="bandwidth limit",
        defaults={"bytes_per_second": 0, "schedule": []},
        check=_check,
    ),
    right="replication.change_bandwidthlimit",
    read=_read,
    save=_save,
    remove=_remove,
)
