"""Remote regions. Their secrets are never exported."""

from replication.core.region import node_address_problem
from replication.models import RegionKind, ReplicationRegion
from replication.regions.connections import region_writes
from replication.regions.connections.api.regions import RegionSerializer
from replication.regions.connections.region_writes import S3Options, check_s3_region
from rs3gw.config.core.document import Fields, SectionSchema
from rs3gw.config.core.plan import Change
from rs3gw.config.sections.section import SECRET, Section, check_fields, rest_defaults

_S3_FIELDS = ("signing_region", "addressing", "creates_buckets")
_SAME_ACCOUNTS = "has_same_accounts"
_STORED_FIELDS = (
    "kind",
    "label",
    "endpoints",
    "priority",
    "is_enabled",
    *_S3_FIELDS,
    _SAME_ACCOUNTS,
)
_ACCESS_KEY = "access_key"
_REST_DEFAULTS = rest_defaults(RegionSerializer)
# An export begins with kind and endpoints.
_FILE_FIELDS = ("kind", "endpoints", *_STORED_FIELDS, _ACCESS_KEY)
_DEFAULTS = {name: _REST_DEFAULTS[name] for name in _FILE_FIELDS} | {SECRET: ""}


def _validate_fields(name: str, fields: Fields) -> Fields:
    row = ReplicationRegion(name=name, **{field: fields[field] for field in _STORED_FIELDS})
    check_fields(row, {"name", *_STORED_FIELDS})
    endpoints = [str(endpoint) for endpoint in fields["endpoints"]]
    if fields["kind"] == RegionKind.S3:
        if not fields[_SAME_ACCOUNTS]:
            raise ValueError(f"{_SAME_ACCOUNTS} is for regions of kind rs3gw")
        check_s3_region(endpoints, S3Options(**{n: fields[n] for n in _S3_FIELDS}))
        return {**fields, "endpoints": [endpoint.rstrip("/") for endpoint in endpoints]}
    for endpoint in endpoints:
        if problem := node_address_problem(endpoint):
            raise ValueError(problem)
    for option in (*_S3_FIELDS, _ACCESS_KEY):
        if fields[option] != _DEFAULTS[option]:
            raise ValueError(f"{option} is for regions of kind s3")
    return fields


def _read() -> dict[str, Fields]:
    # A region without endpoints is one that a rule names and that has yet to arrive here.
    return {
        region.name: {name: getattr(region, name) for name in _STORED_FIELDS}
        for region in ReplicationRegion.objects.filter(home="")
        if region.endpoints
    }


def _home_regions() -> dict[str, str]:
    return dict(ReplicationRegion.objects.exclude(home="").values_list("name", "home"))


def _save(change: Change, author: str) -> None:
    secret = "secret_key" if change.after["kind"] == RegionKind.S3 else "pairing_key"
    values = {**change.after, "name": change.name, secret: change.secret}
    region_writes.save_region_form(values, author=author)


def _remove(name: str, author: str) -> None:
    region_writes.delete_region(region=ReplicationRegion.objects.get(name=name), author=author)


REGIONS = Section(
    kind=SectionSchema(
        section="regions",
        noun="region",
        defaults=_DEFAULTS,
        create_only=frozenset({_ACCESS_KEY, SECRET}),
        kept=frozenset({_SAME_ACCOUNTS}),
        fixed=frozenset({"kind"}),
        check=_validate_fields,
    ),
    permission="replication.change_replicationregion",
    read=_read,
    save=_save,
    remove=_remove,
    homes=_home_regions,
)
