"""Remote regions. Their secrets are never exported."""

from replication.core.region import is_node_address
from replication.models import RegionKind, ReplicationRegion
from replication.regions import region_writes
from replication.regions.region_writes import S3Options, check_s3_region
from rs3gw.config.core.document import Fields, Kind
from rs3gw.config.sections.section import SECRET, Order, Section, check_fields

_COMMON = ("label", "endpoints", "priority", "is_enabled")
_S3 = ("signing_region", "addressing", "creates_buckets")
_ACCESS_KEY = "access_key"
_DEFAULTS: Fields = {
    "kind": RegionKind.RS3GW.value,
    "endpoints": [],
    "label": "",
    "priority": 1,
    "is_enabled": True,
    "signing_region": "us-east-1",
    "addressing": "path",
    "creates_buckets": True,
    _ACCESS_KEY: "",
    SECRET: "",
}


def _check(name: str, fields: Fields) -> Fields:
    names = {"kind", *_COMMON, *_S3}
    check_fields(ReplicationRegion(name=name, **{n: fields[n] for n in names}), {"name", *names})
    endpoints = [str(endpoint) for endpoint in fields["endpoints"]]
    if fields["kind"] == RegionKind.S3:
        check_s3_region(endpoints, S3Options(**{n: fields[n] for n in _S3}))
        return {**fields, "endpoints": [endpoint.rstrip("/") for endpoint in endpoints]}
    for endpoint in endpoints:
        if not is_node_address(endpoint):
            raise ValueError(
                f"{endpoint} is not an address; write host:port or http(s)://host:port"
            )
    for option in (*_S3, _ACCESS_KEY):
        if fields[option] != _DEFAULTS[option]:
            raise ValueError(f"{option} is for regions of kind s3")
    return fields


def _read() -> dict[str, Fields]:
    # A region without endpoints is one that a rule names and that has yet to arrive here.
    return {
        region.name: {name: getattr(region, name) for name in ("kind", *_COMMON, *_S3)}
        for region in ReplicationRegion.objects.filter(home="")
        if region.endpoints
    }


def _others() -> dict[str, str]:
    return dict(ReplicationRegion.objects.exclude(home="").values_list("name", "home"))


def _save(order: Order) -> None:
    secret = "secret_key" if order.change.after["kind"] == RegionKind.S3 else "pairing_key"
    values = {**order.change.after, "name": order.change.name, secret: order.secret}
    region_writes.save_region_form(values, author=order.author)


def _remove(order: Order) -> None:
    region = ReplicationRegion.objects.get(name=order.change.name)
    region_writes.delete_region(region=region, author=order.author)


REGIONS = Section(
    kind=Kind(
        section="regions",
        noun="region",
        defaults=_DEFAULTS,
        create_only=frozenset({_ACCESS_KEY, SECRET}),
        fixed=frozenset({"kind"}),
        check=_check,
    ),
    right="replication.change_replicationregion",
    read=_read,
    save=_save,
    remove=_remove,
    others=_others,
)
