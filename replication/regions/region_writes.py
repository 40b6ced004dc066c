"""Saves, pauses and deletes regions and rules, for all nodes of this region."""

import json
import re
import secrets
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Unpack

from django.conf import settings
from django.db.models import Max

from replication.core.jobs import Order
from replication.core.rules import OPTION_NAMES, Left, Rule, RuleOptions, matches_more
from replication.core.schedule import check_rate, parse_schedule
from replication.jobs import steering
from replication.log import registers, selectors
from replication.log.errors import ControlError, ObjectsLeave
from replication.log.publishing import delete_register, put_register
from replication.models import (
    Addressing,
    BucketReplicationConfig,
    CopyKind,
    RegionKind,
    ReplicationRegion,
    StorageClass,
)
from replication.regions import pauses, routing, share_agreements, shared_settings
from replication.regions.copying.removal import snapshot
from replication.regions.core.preview import Leaving
from replication.regions.core.rewriting import body_steps, check_rule, may_leave
from replication.regions.core.shared_settings import (
    ENDPOINT,
    ENDPOINTS_MAX,
    REGION_SCOPE,
    SIGNING_REGION,
    Share,
    place_of,
)
from replication.regions.core.topology import lossy_ring
from replication.regions.insight import preview, topology
from replication.regions.region_rows import CREDENTIALS, credentials_of
from replication.regions.serving import offers
from rs3gw.common import clock, hlc, secretbox
from rs3gw.storage.models import ClockShard

PAIRING_KEY_BYTES = 32
LEAVING = (
    "{found} that {rule} copies to {region} would no longer match. Say what becomes of the "
    'copies: "left": "keep" leaves them there as they are, "remove" has a job remove them.'
)
_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?")


def new_pairing_key() -> str:
    return secrets.token_urlsafe(PAIRING_KEY_BYTES)


def save_region(  # noqa: PLR0913  (what a region's or rule's form holds)
    *,
    name: str,
    endpoints: Sequence[str],
    label: str = "",
    priority: int = 1,
    pairing_key: str | None = None,
    is_enabled: bool = True,
    author: str = "",
) -> ReplicationRegion:
    """Create or change a remote region of rs3gw nodes.

    Args:
        endpoints: Cluster addresses of its nodes, `host:port` or `http(s)://host:port`.
        priority: 1 or more; lower goes first.
        pairing_key: The secret of both regions; None keeps the stored one.

    Raises:
        ControlError: The name is this region's own, or endpoints or key are missing.
    """
    if name == settings.RS3GW_REGION:
        raise ControlError(f"{name} is this node's own region; name the other one.")
    if not endpoints:
        raise ControlError("Give at least one endpoint: the cluster address of a node there.")
    current = ReplicationRegion.objects.filter(name=name).first()
    if current is not None and current.kind == RegionKind.S3:
        raise ControlError(f"{name} is an S3 endpoint; choose another name.")
    if pairing_key is not None:
        if len(pairing_key) < PAIRING_KEY_BYTES:
            raise ControlError(f"A pairing key has at least {PAIRING_KEY_BYTES} characters.")
        sealed = secretbox.seal_for_cluster(pairing_key.encode(), purpose="pairing")
    elif current is not None and current.sealed_pairing_key:
        key = secretbox.unseal(current.sealed_pairing_key, purpose="pairing")
        sealed = secretbox.seal_for_cluster(key, purpose="pairing")
    else:
        raise ControlError("A new region needs a pairing key: the same one on both sides.")
    value = {
        "label": label,
        "endpoints": list(endpoints),
        "priority": priority,
        "pairing_key": sealed,
        **pauses.state(current, is_enabled=is_enabled, author=author),
    }
    put_register(scope=REGION_SCOPE, name=name, value=value, author=author)
    return ReplicationRegion.objects.get(name=name)


def refuse_if_storing(region: ReplicationRegion) -> None:
    if tier := StorageClass.objects.filter(endpoint=region.name).first():
        raise ControlError(
            f"The storage class {tier} keeps its objects at {region}. Remove that class first."
        )


def delete_region(*, region: ReplicationRegion, author: str = "") -> None:
    """Remove a remote region; a shared S3 region is also removed in the paired region.

    Raises:
        ControlError: A rule, an import or a storage class still uses it.
    """
    refuse_if_storing(region)
    coming = selectors.importing_buckets(region.name)
    if coming:
        raise ControlError(
            f"{', '.join(sorted(coming))} is being imported from {region.name}. Finish that first."
        )
    rules = list(region.bucketreplicationconfig_set.values_list("name", flat=True)[:5])
    if rules:
        raise ControlError(f"Rules still lead to {region.name}: {', '.join(rules)}.")
    if region.kind == RegionKind.RS3GW:
        share_agreements.leave(region.name, author=author)
    scope, name = place_of(Share.REGIONS, region.name, region.home)
    delete_register(scope=scope, name=name, author=author)


def rule_of(
    *, name: str, bucket: str, region: ReplicationRegion, **options: Unpack[RuleOptions]
) -> Rule:
    """Return a rule as it would be saved.

    Raises:
        ControlError: The rule is invalid, or conflicts with another one.
    """
    rule = Rule(name=name, bucket=bucket, region=region.name, **options)
    if rule.read_through and region.kind == RegionKind.S3:
        raise ControlError(f"Turn read-through off: {region.name} is not a region of rs3gw.")
    others = BucketReplicationConfig.objects.filter(bucket=bucket, region=region)
    others = others.exclude(name=name).select_related("region")
    try:
        check_rule(rule, [other.to_rule() for other in others])
        check_rate(rule.bandwidth_bytes_per_second, "its bandwidth limit")
        parse_schedule(rule.schedule)
    except ValueError as error:
        why = str(error).rstrip(".")
        raise ControlError(f"This rule cannot work: {why}.") from None
    return rule


def save_rule(  # noqa: PLR0913  (what a rule's form holds)
    *,
    name: str,
    bucket: str,
    region: ReplicationRegion,
    copies_existing: bool | None = None,
    left: Left | None = None,
    sends_offer: bool = True,
    author: str = "",
    **options: Unpack[RuleOptions],
) -> BucketReplicationConfig:
    """Create or change a rule that copies a bucket to a region.

    A job copies the objects that the rule newly selects, also when it is enabled or resumed.

    Args:
        copies_existing: Whether to copy existing objects; None keeps the setting, and means yes for
            a new rule.
        left: Whether to keep or remove copies that the rule no longer selects.
        sends_offer: Whether to tell the region now that it may read through.
        options: As in `replication.core.rules.Rule`; omitted ones get their defaults.

    Raises:
        ObjectsLeave: There are such copies, and `left` is None.
        ControlError: The rule is invalid, or conflicts with another one.
    """
    found = BucketReplicationConfig.objects.select_related("region").filter(name=name).first()
    former = None if found is None else found.to_rule()
    _refuse_elsewhere(found, region)
    wanted = replace(
        rule_of(name=name, bucket=bucket, region=region, **options),
        since_hlc=_since(former, copies_existing=copies_existing),
    )
    if body_steps(wanted):
        _refuse_lossy_ring(wanted, region)
    if sends_offer and wanted.read_through and wanted.is_enabled:
        offers.send(wanted)
    places_since_ms = _places_since_ms(wanted, former)
    removal = None if former is None else _removal(former, wanted, left, places_since_ms)
    value = {
        **wanted.to_json(),
        "saved_in": settings.RS3GW_REGION,
        "region_home": shared_settings.home_of(region),
        "bucket": bucket,
        "region": region.name,
        "since_hlc": wanted.since_hlc,
        "revision": 1 if former is None else former.revision + 1,
        "selects_since_ms": _selects_since_ms(wanted, former),
        "places_since_ms": places_since_ms,
        "left": str(left or ""),
    }
    _put_rule(name, "" if found is None else found.home, value, author)
    _begin_jobs(former, wanted, removal, author)
    return BucketReplicationConfig.objects.select_related("region").get(name=name)


def _begin_jobs(former: Rule | None, wanted: Rule, removal: Order | None, author: str) -> None:
    """Start jobs that remove copies which no longer match, and copy objects which now do."""
    if removal is not None:
        steering.start(removal, "the rule selects fewer objects", author=author, is_anew=True)
    goes_on = former is not None and former.is_paused and not wanted.is_paused
    if matches_more(former, wanted) or (goes_on and wanted.is_enabled):
        order = Order(
            kind=CopyKind.BACKFILL, region=wanted.region, bucket=wanted.bucket, rule=wanted.name
        )
        reason = "the rule was resumed" if goes_on else "the rule selects more objects"
        steering.start(order, reason if former else "new rule", author=author, is_anew=True)


def _removal(former: Rule, wanted: Rule, left: Left | None, at_ms: int) -> Order | None:
    """Return the job that removes copies which an edited rule no longer selects, if any.

    Raises:
        ObjectsLeave: There are such copies, and `left` is None.
        ControlError: The rule was edited too often while such a job runs.
    """
    found = preview.leaving(wanted) if left is not Left.KEEP else Leaving()
    if not found.is_any:
        return None
    if left is None:
        raise ObjectsLeave(LEAVING.format(found=found, rule=former.name, region=former.region))
    order = Order(
        kind=CopyKind.LEAVE,
        region=former.region,
        bucket=former.bucket,
        rule=former.name,
        former=snapshot(replace(former, places_since_ms=at_ms)),
    )
    steering.former_of(order)
    return order


def _refuse_elsewhere(found: BucketReplicationConfig | None, region: ReplicationRegion) -> None:
    """Refuse to change the destination of a shared rule: its home may not know the new one."""
    if found is not None and found.home and found.region != region:
        raise ControlError(
            f"{found.name} was made in {found.home}: change its destination there, or add a rule."
        )


def _put_rule(name: str, home: str, value: Mapping[str, object], author: str) -> None:
    scope, register = place_of(Share.RULES, name, home)
    known = registers.read(scope, register) or {}
    made_ms = known.get("created_ms", clock.now_ms())
    put_register(scope=scope, name=register, value={**value, "created_ms": made_ms}, author=author)


def _since(former: Rule | None, *, copies_existing: bool | None) -> int:
    """Return the time of the oldest objects that a rule copies; 0 for all."""
    if copies_existing is None:
        return 0 if former is None else former.since_hlc
    if copies_existing:
        return 0
    return (former.since_hlc if former else 0) or hlc.pack(clock.now_ms())


def pause_rule(rule: BucketReplicationConfig, *, author: str) -> None:
    """Pause a rule; other rules to its region continue."""
    _set_paused(rule, is_paused=True, author=author)


def resume_rule(rule: BucketReplicationConfig, *, author: str) -> None:
    _set_paused(rule, is_paused=False, author=author)


def _set_paused(rule: BucketReplicationConfig, *, is_paused: bool, author: str) -> None:
    current = BucketReplicationConfig.objects.select_related("region").get(pk=rule.pk)
    if current.is_paused == is_paused:
        raise ControlError(f"{rule.name} is {'' if is_paused else 'not '}paused.")
    known = current.to_rule()
    options: Any = {name: getattr(known, name) for name in OPTION_NAMES}
    save_rule(
        name=rule.name,
        bucket=rule.bucket,
        region=current.region,
        author=author,
        **{**options, "is_paused": is_paused},
    )


def _refuse_lossy_ring(rule: Rule, region: ReplicationRegion) -> None:
    """Refuse a rule that changes bodies if another rule copies them back.

    If the region does not answer now, `GET /api/topology/` warns later.
    """
    if region.kind == RegionKind.S3:
        # Nothing comes back from there.
        return
    edges = topology.ask_rules(routing.destination_of(region)) or []
    problem = lossy_ring(topology.edge_of(rule), edges)
    if problem:
        raise ControlError(f"{problem}.")


def _selects_since_ms(wanted: Rule, former: Rule | None) -> int:
    """Return when a rule's selection last changed; a new time is later than any other rule's."""
    if former is not None and wanted.selection() == former.selection():
        return former.selects_since_ms
    newest = BucketReplicationConfig.objects.aggregate(newest=Max("selects_since_ms"))["newest"]
    return max(clock.now_ms(), (newest or 0) + 1)


def _places_since_ms(wanted: Rule, former: Rule | None) -> int:
    """Return when a rule's placement last changed; a new time is later than any write here."""
    if former is not None and not may_leave(former, wanted):
        return former.places_since_ms
    newest = BucketReplicationConfig.objects.aggregate(newest=Max("places_since_ms"))["newest"]
    written = ClockShard.objects.aggregate(newest=Max("hlc"))["newest"]
    return max(clock.now_ms(), (newest or 0) + 1, hlc.physical_ms(written or 0) + 1)


def delete_rule(*, rule: BucketReplicationConfig, author: str = "") -> None:
    """Remove a rule, also in a region that shares it. Its copies stay."""
    scope, name = place_of(Share.RULES, rule.name, rule.home)
    delete_register(scope=scope, name=name, author=author)


@dataclass(frozen=True, slots=True, kw_only=True)
class S3Options:
    """How to connect to an S3 endpoint. Empty keys keep the stored ones."""

    access_key: str = field(default="", repr=False)
    secret_key: str = field(default="", repr=False)
    signing_region: str = "us-east-1"
    addressing: str = Addressing.PATH.value
    creates_buckets: bool = True


def save_s3_region(  # noqa: PLR0913  (what a region's form holds)
    *,
    name: str,
    endpoints: Sequence[str],
    options: S3Options,
    label: str = "",
    priority: int = 1,
    is_enabled: bool = True,
    author: str = "",
) -> ReplicationRegion:
    """Create or change an S3 region, also in a paired region that shares it.

    Args:
        endpoints: URLs such as `https://s3.example.com`, tried in order; all show the same buckets.
        priority: 1 or more; lower goes first.

    Raises:
        ControlError: A value is invalid, credentials are missing, or the name is taken.
    """
    current = _of_that_name(name)
    check_s3_region(endpoints, options)
    scope, register = place_of(Share.REGIONS, name, current.home if current else "")
    known = registers.read(scope, register) or {}
    value = {
        "kind": RegionKind.S3.value,
        "label": label,
        "endpoints": [endpoint.rstrip("/") for endpoint in endpoints],
        "priority": priority,
        "credentials": _sealed(options, current),
        "signing_region": options.signing_region,
        "addressing": options.addressing,
        "creates_buckets": options.creates_buckets,
        **pauses.state(current, is_enabled=is_enabled, author=author),
        "created_ms": known.get("created_ms", clock.now_ms()),
    }
    put_register(scope=scope, name=register, value=value, author=author)
    return ReplicationRegion.objects.get(name=name)


def save_region_form(values: Mapping[str, Any], *, author: str) -> ReplicationRegion:
    """Save a region of either kind for the admin, REST or the configuration file.

    `values` has the model's fields, and the secrets that change: `pairing_key`, or `access_key`
    and `secret_key`.
    """
    names = ("name", "label", "endpoints", "priority", "is_enabled")
    common = {name: values[name] for name in names if name in values}
    if values.get("kind") != RegionKind.S3:
        return save_region(**common, pairing_key=values.get("pairing_key") or None, author=author)
    options = S3Options(**{name: values[name] for name in S3Options.__slots__ if name in values})
    return save_s3_region(**common, options=options, author=author)


def check_new_s3_region(name: str, endpoints: Sequence[str], options: S3Options) -> None:
    """Raise `ControlError` if a new S3 region is invalid, before anything is sent there."""
    if _of_that_name(name) is not None:
        raise ControlError(f"There is a region {name} already. Change it on its page.")
    if not _NAME.fullmatch(name):
        raise ControlError("A name has 1 to 63 lower-case letters, digits, dots and hyphens.")
    check_s3_region(endpoints, options)
    _sealed(options, None)


def _of_that_name(name: str) -> ReplicationRegion | None:
    """Return the S3 region that has this name; refuse a name of another kind."""
    current = ReplicationRegion.objects.filter(name=name).first()
    if name == settings.RS3GW_REGION:
        raise ControlError(f"{name} is this node's own region; choose another name.")
    if current is not None and current.kind != RegionKind.S3 and current.sealed_pairing_key:
        raise ControlError(f"{name} is a region of rs3gw nodes; choose another name.")
    return current


def check_s3_region(endpoints: Sequence[str], options: S3Options) -> None:
    """Raise `ControlError` if the URLs or options of an S3 region are invalid."""
    if not 0 < len(endpoints) <= ENDPOINTS_MAX:
        raise ControlError(f"Give 1 to {ENDPOINTS_MAX} endpoints: URLs of the S3 server.")
    for endpoint in endpoints:
        if not ENDPOINT.fullmatch(endpoint):
            raise ControlError(
                f"{endpoint} is not an S3 endpoint. Write http(s)://host or http(s)://host:port, "
                "without a bucket."
            )
    if not SIGNING_REGION.fullmatch(options.signing_region):
        raise ControlError("A signing region is a short name such as us-east-1.")
    if options.addressing not in Addressing.values:
        raise ControlError(f"Addressing is one of {', '.join(Addressing.values)}.")


def _sealed(options: S3Options, current: ReplicationRegion | None) -> str:
    """Return the credentials as they travel to the other nodes."""
    if bool(options.access_key) != bool(options.secret_key):
        raise ControlError("An access key and its secret key belong together: give both or none.")
    keys = (options.access_key, options.secret_key)
    if not options.access_key and current is not None:
        keys = credentials_of(current)
    if not all(keys):
        raise ControlError("A new S3 region needs an access key and its secret key.")
    return secretbox.seal_for_cluster(json.dumps(keys).encode(), purpose=CREDENTIALS)
