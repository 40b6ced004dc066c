"""Bandwidth limits by scope: `node`, `region/NAME` or `bucket/NAME`.

Lifting a limit for a while is not part of the configuration.
"""

from django.forms import model_to_dict

from replication.core.bandwidth_schedule import check_rate, parse_schedule
from replication.log.api.bandwidth_views import NewLimitSerializer
from replication.log.bucket_owners import is_limit_for_former_owner, owner_of_register
from replication.log.writes import bandwidth_limits
from replication.models import BandwidthLimit, LimitScope
from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import Section, rest_defaults
from rs3gw.storage.selectors import find_bucket

_SCOPES = (LimitScope.NODE, LimitScope.REGION, LimitScope.BUCKET)
_DEFAULTS = rest_defaults(NewLimitSerializer, without=("scope", "name", "per_node")) | {
    "schedule": [],
    "per_node": False,
}


def _validate_fields(name: str, fields: Fields) -> Fields:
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
        f"{limit.scope}/{limit.name}".rstrip("/"): model_to_dict(limit, list(_DEFAULTS))
        for limit in BandwidthLimit.objects.filter(scope__in=_SCOPES)
        if limit.bytes_per_second or limit.schedule
    }


def _orphaned_limit_names() -> set[str]:
    return {
        f"{limit.scope}/{limit.name}"
        for limit in BandwidthLimit.objects.filter(scope=LimitScope.BUCKET)
        if find_bucket(limit.name) is None or is_limit_for_former_owner(limit)
    }


def _bound_bucket_and_owner(change: Change | None, name: str) -> tuple[str, str] | None:
    scope, _, bucket = name.partition("/")
    if change or scope != LimitScope.BUCKET:
        return None
    return bucket, owner_of_register(bandwidth_limits.BANDWIDTH_SCOPE, name, bucket)


def _save(change: Change, author: str) -> None:
    scope, _, limited = change.name.partition("/")
    bandwidth_limits.save_limit(scope=scope, name=limited, **change.after, author=author)


def _remove(name: str, author: str) -> None:
    scope, _, limited = name.partition("/")
    limit = BandwidthLimit.objects.get(scope=scope, name=limited)
    bandwidth_limits.delete_limit(limit=limit, author=author)


BANDWIDTH = Section(
    kind=SectionSchema(
        section="bandwidth",
        noun="bandwidth limit",
        defaults=_DEFAULTS,
        kept=frozenset(_DEFAULTS),
        is_exported_whole=True,
        check=_validate_fields,
    ),
    permission="replication.change_bandwidthlimit",
    read=_read,
    save=_save,
    remove=_remove,
    orphaned=_orphaned_limit_names,
    bound_to=_bound_bucket_and_owner,
)
