"""Saves, pauses and deletes regions and rules, for all nodes of this region."""

import json
import re
import secrets
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Unpack

from django.conf import settings
from django.db.models import Max, Q

from replication.core.jobs import Order
from replication.core.rules import Left, Rule, RuleOptions, matches_more
from replication.core.schedule import check_rate, parse_schedule
from replication.jobs import controls
from replication.log import bucket_owners, registers, selectors
from replication.log.core.bucket_owners import BucketStatus
from replication.log.errors import ControlError, ObjectsLeave
from replication.log.register_writes import delete_register, put_register
from replication.models import (
    Addressing,
    BucketReplicationConfig,
    CopyKind,
    RegionKind,
    ReplicationRegion,
    StorageClass,
)
from replication.regions import (
    copy_policies,
    destinations,
    grant_rows,
    pauses,
    routing,
    rule_owners,
    share_agreements,
    shared_settings,
)
from replication.regions.copying.removal import snapshot
from replication.regions.core.rewriting import body_steps, check_rule, may_leave
from replication.regions.core.shared_settings import (
    ENDPOINT,
    ENDPOINTS_MAX,
    REGION_SCOPE,
    SIGNING_REGION,
    Share,
    register_of,
)
from replication.regions.core.topology import lossy_ring
from replication.regions.insight import preview, topology
from replication.regions.openings import services as openings
from replication.regions.refusals import services as refusals
from replication.regions.region_rows import CREDENTIALS, credentials_of
from replication.regions.serving import allowed_buckets
from rs3gw.common import clock, hlc
from rs3gw.common.crypto import secretbox
from rs3gw.storage.models import ClockShard

PAIRING_KEY_BYTES = 32
_REGION_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?")


def new_pairing_key() -> str:
    return secrets.token_urlsafe(PAIRING_KEY_BYTES)


def save_region(  # noqa: PLR0913  (the fields of a region's form)
    *,
    name: str,
    endpoints: Sequence[str],
    label: str = "",
    priority: int = 1,
    pairing_key: str | None = None,
    has_same_accounts: bool | None = None,
    is_enabled: bool = True,
    author: str = "",
) -> ReplicationRegion:
    """Create or change a remote region of rs3gw nodes.

    Args:
        endpoints: Cluster addresses of its nodes, `host:port` or `http(s)://host:port`.
        priority: 1 or more; lower goes first.
        pairing_key: The secret of both regions; None keeps the stored one.
        has_same_accounts: Whether accounts of the same name there are the same accounts; None
            keeps the setting, and means yes for a new region.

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
        key = pairing_key.encode()
    elif current is not None and current.sealed_pairing_key:
        key = secretbox.unseal(current.sealed_pairing_key, purpose="pairing")
    else:
        raise ControlError("A new region needs a pairing key: the same one on both sides.")
    had_same_accounts = current is None or current.has_same_accounts
    if has_same_accounts is False and had_same_accounts:
        openings.require_gate_on_all_nodes()
    if current is None or not current.sealed_pairing_key:
        # A node of an older release may have removed a former region of this name.
        openings.close_all(name, author=author)
    value = {
        "label": label,
        "has_same_accounts": had_same_accounts if has_same_accounts is None else has_same_accounts,
        "endpoints": list(endpoints),
        "priority": priority,
        "pairing_key": secretbox.seal_for_cluster(key, purpose="pairing"),
        **pauses.state(current, is_enabled=is_enabled, author=author),
    }
    put_register(scope=REGION_SCOPE, name=name, value=value, author=author)
    return ReplicationRegion.objects.get(name=name)


def delete_region(
    *, region: ReplicationRegion, rules: Sequence[str] = (), author: str = ""
) -> None:
    """Remove a remote region with the named rules, and those of deleted buckets; copies stay.

    A shared S3 region is also removed in the paired region.

    Raises:
        ControlError: Another rule, an import or a storage class uses it; nothing was removed.
    """
    if tier := StorageClass.objects.filter(endpoint=region.name).first():
        raise ControlError(
            f"The storage class {tier} keeps its objects at {region}. Remove that class first."
        )
    if buckets := selectors.importing_buckets(region.name):
        raise ControlError(
            f"{', '.join(sorted(buckets))} is being imported from {region}. Finish the import "
            "first."
        )
    rows = BucketReplicationConfig.objects.filter(region=region)
    unnamed = rows.exclude(name__in=rules)
    if others := [rule.name for rule in unnamed if not bucket_status(rule).is_lost][:5]:
        raise ControlError(f"These rules still copy to {region}: {', '.join(others)}.")
    for rule in rows:
        delete_rule(rule=rule, author=author)
    if region.kind == RegionKind.RS3GW:
        share_agreements.leave(region.name, author=author)
        openings.close_all(region.name, author=author)
        refusals.dismiss_all(region.name, author=author)
    grant_rows.end(region=region.name)
    grant_rows.send(author=author)
    scope, name = register_of(Share.REGIONS, region.name, region.home)
    delete_register(scope=scope, name=name, author=author)


def bucket_status(rule: BucketReplicationConfig) -> BucketStatus:
    return bucket_owners.status_of(rule.bucket, rule.owner)


def checked_rule(
    *,
    name: str,
    bucket: str,
    region: ReplicationRegion,
    replaced: Collection[str] = (),
    **options: Unpack[RuleOptions],
) -> tuple[Rule, BucketReplicationConfig | None]:
    """Return a rule as it would be saved, and the stored rule of that name.

    Args:
        replaced: Other rules that the caller will change or delete, so they cannot conflict.

    Raises:
        ControlError: The rule is invalid, or conflicts with another one.
    """
    rule = Rule(name=name, bucket=bucket, region=region.name, **options)
    if rule.read_through and region.kind == RegionKind.S3:
        raise ControlError(f"Turn read-through off: {region.name} is not an rs3gw region.")
    related = BucketReplicationConfig.objects.filter(Q(name=name) | Q(bucket=bucket, region=region))
    rows = {row.name: row for row in related.select_related("region")}
    stored = rows.pop(name, None)
    if stored is not None and stored.bucket == bucket:
        rule = replace(rule, owner=stored.owner)
    else:
        rule = replace(rule, owner=bucket_owners.present_owner(bucket) or "")
    # A rule that waits for its bucket has nothing to do with those of deleted buckets.
    staying = [row for row in rows.values() if row.name not in replaced]
    others = [row.to_rule() for row in staying if row.owner in ("", rule.owner)]
    try:
        check_rule(rule, others)
        check_rate(rule.bandwidth_bytes_per_second, "its bandwidth limit")
        parse_schedule(rule.schedule)
    except ValueError as error:
        raise ControlError(f"This rule cannot work: {str(error).rstrip('.')}.") from None
    _check_destination(rule, stored)
    return rule, stored


def _check_destination(rule: Rule, stored: BucketReplicationConfig | None) -> None:
    """Refuse a destination that is not allowed, unless the rule has it and copies nothing more."""
    if stored is not None:
        former = replace(stored.to_rule(), since_hlc=rule.since_hlc)
        if stored.home and former.region != rule.region:
            # The rule's home region may not know the new destination.
            raise ControlError(
                f"{rule.name} was made in {stored.home}: change its destination there, or add a "
                "rule."
            )
        is_moved = (former.region, former.target_bucket) != (rule.region, rule.target_bucket)
        if not is_moved and not matches_more(former, rule):
            return
    if refusal := destinations.refusal(rule.region, rule.target_bucket):
        raise ControlError(refusal)


def ask_region(rule: Rule, region: ReplicationRegion, *, sends_offer: bool = True) -> None:
    """Refuse a rule that its region cannot work with, and offer read-through to the region."""
    if body_steps(rule) and region.kind != RegionKind.S3:
        _refuse_lossy_ring(rule, region)
    if sends_offer and rule.read_through and rule.is_enabled:
        allowed_buckets.send(rule)


def save_rule(  # noqa: PLR0913  (the fields of a rule's form)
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

    A job copies the objects that the rule newly selects, also when it is enabled or resumed. A rule
    keeps its owner unless it gets another bucket.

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
    wanted, stored = checked_rule(name=name, bucket=bucket, region=region, **options)
    former, home = (stored.to_rule(), stored.home) if stored else (None, "")
    wanted = replace(wanted, since_hlc=_since_hlc(former, copies_existing=copies_existing))
    is_in_effect = bucket_owners.status_of(bucket, wanted.owner) is not BucketStatus.OTHER_OWNER
    ask_region(wanted, region, sends_offer=sends_offer and is_in_effect)
    removes_copies = former is not None and _removes_copies(former, wanted, left)
    selects_since_ms, places_since_ms = _change_times_ms(former, wanted)
    removal = _removal_job(former, places_since_ms) if former and removes_copies else None
    scope, register = register_of(Share.RULES, name, home)
    previous = (registers.read(scope, register) if stored else None) or {}
    value = {
        **wanted.to_json(),
        **rule_owners.binding_to_save(stored, bucket, places_since_ms).to_json(),
        "saved_in": settings.RS3GW_REGION,
        "region_home": shared_settings.home_of(region),
        "bucket": bucket,
        "region": region.name,
        "since_hlc": wanted.since_hlc,
        "revision": 1 if former is None else former.revision + 1,
        "selects_since_ms": selects_since_ms,
        "places_since_ms": places_since_ms,
        "left": str(left or ""),
        "created_ms": previous.get("created_ms", clock.now_ms()),
    }
    put_register(scope=scope, name=register, value=value, author=author)
    if removal is not None:
        controls.start(removal, "the rule selects fewer objects", author=author, is_anew=True)
    if is_in_effect:
        _start_backfill(former, wanted, author)
        if region.kind == RegionKind.RS3GW and matches_more(former, wanted):
            _refit_other_policies(wanted, author)
    return BucketReplicationConfig.objects.select_related("region").get(name=name)


def _start_backfill(former: Rule | None, wanted: Rule, author: str) -> None:
    """Start a job that copies the objects which a saved rule newly selects, if there may be any."""
    is_resumed = former is not None and former.is_paused and not wanted.is_paused
    if matches_more(former, wanted) or (is_resumed and wanted.is_enabled):
        order = Order(
            kind=CopyKind.BACKFILL, region=wanted.region, bucket=wanted.bucket, rule=wanted.name
        )
        reason = "the rule was resumed" if is_resumed else "the rule selects more objects"
        controls.start(order, reason if former else "new rule", author=author, is_anew=True)


def _refit_other_policies(rule: Rule, author: str) -> None:
    """Start the jobs of other buckets whose copied policy would open a rule's copies too."""
    for other in copy_policies.rules_to_same_keys(rule):
        if other.is_enabled and copy_policies.may_have_opened(other):
            order = Order(
                kind=CopyKind.BACKFILL, region=other.region, bucket=other.bucket, rule=other.name
            )
            reason = f"{rule.bucket} is copied to the same keys"
            controls.start(order, reason, author=author, is_anew=True)


def _removes_copies(former: Rule, wanted: Rule, left: Left | None) -> bool:
    """Return whether an edit leaves copies to remove; raise `ObjectsLeave` if nobody decided."""
    if left == Left.KEEP:
        return False
    unmatched = preview.leaving(wanted)
    if unmatched.is_any and left is None:
        raise ObjectsLeave(
            f"{unmatched} that {former.name} copies to {former.region} would no longer match. "
            'Choose what happens to the copies: "left": "keep" leaves them as they are, and '
            '"remove" starts a job that removes them.'
        )
    return unmatched.is_any


def _removal_job(former: Rule, edited_at_ms: int) -> Order:
    """Return the job that removes the copies which an edited rule no longer selects."""
    order = Order(
        kind=CopyKind.LEAVE,
        region=former.region,
        bucket=former.bucket,
        rule=former.name,
        former=snapshot(replace(former, places_since_ms=edited_at_ms)),
    )
    # Before the rule is saved: this refuses too many edits while such a job runs.
    controls.former_of(order)
    return order


def _since_hlc(former: Rule | None, *, copies_existing: bool | None) -> int:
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
    options = current.to_rule().options() | {"is_paused": is_paused}
    save_rule(name=rule.name, bucket=rule.bucket, region=current.region, author=author, **options)


def _refuse_lossy_ring(rule: Rule, region: ReplicationRegion) -> None:
    """Refuse a rule that changes bodies if another rule copies them back.

    If the region does not answer now, `GET /api/topology/` warns later.
    """
    edges = topology.ask_rules(routing.destination_of(region)) or []
    if problem := lossy_ring(topology.edge_of(rule), edges):
        raise ControlError(f"{problem}.")


def _change_times_ms(former: Rule | None, wanted: Rule) -> tuple[int, int]:
    """Return when a rule's selection and its placement last changed.

    A new time is later than that of any other rule. A new placement is also later than any write.
    """
    newest = BucketReplicationConfig.objects.aggregate(
        selects=Max("selects_since_ms", default=0), places=Max("places_since_ms", default=0)
    )
    written_hlc = ClockShard.objects.aggregate(newest=Max("hlc", default=0))["newest"]
    now_ms = clock.now_ms()
    selects_ms = max(now_ms, newest["selects"] + 1)
    places_ms = max(now_ms, newest["places"] + 1, hlc.physical_ms(written_hlc) + 1)
    if former is not None and wanted.selection() == former.selection():
        selects_ms = former.selects_since_ms
    if former is not None and not may_leave(former, wanted):
        places_ms = former.places_since_ms
    return selects_ms, places_ms


def delete_rule(*, rule: BucketReplicationConfig, author: str = "") -> None:
    """Remove a rule, also in a region that shares it. Its copies stay."""
    scope, name = register_of(Share.RULES, rule.name, rule.home)
    delete_register(scope=scope, name=name, author=author)


@dataclass(frozen=True, slots=True, kw_only=True)
class S3Options:
    """How to connect to an S3 endpoint. Empty keys keep the stored ones."""

    access_key: str = field(default="", repr=False)
    secret_key: str = field(default="", repr=False)
    signing_region: str = "us-east-1"
    addressing: str = Addressing.PATH.value
    creates_buckets: bool = True

    @classmethod
    def among(cls, values: Mapping[str, Any]) -> "S3Options":
        """Return the options among the values of a form."""
        return cls(**{name: values[name] for name in cls.__slots__ if name in values})


def save_s3_region(  # noqa: PLR0913  (the fields of a region's form)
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
    current = _find_s3_region(name)
    check_s3_region(endpoints, options)
    scope, register = register_of(Share.REGIONS, name, current.home if current else "")
    previous = registers.read(scope, register) or {}
    value = {
        "kind": RegionKind.S3.value,
        "label": label,
        "endpoints": [endpoint.rstrip("/") for endpoint in endpoints],
        "priority": priority,
        "credentials": _sealed_credentials(options, current),
        "signing_region": options.signing_region,
        "addressing": options.addressing,
        "creates_buckets": options.creates_buckets,
        **pauses.state(current, is_enabled=is_enabled, author=author),
        "created_ms": previous.get("created_ms", clock.now_ms()),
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
        return save_region(
            **common,
            pairing_key=values.get("pairing_key") or None,
            has_same_accounts=values.get("has_same_accounts"),
            author=author,
        )
    return save_s3_region(**common, options=S3Options.among(values), author=author)


def check_new_s3_region(name: str, endpoints: Sequence[str], options: S3Options) -> None:
    """Raise `ControlError` if a new S3 region is invalid, before anything is sent there."""
    if _find_s3_region(name) is not None:
        raise ControlError(f"The region {name} already exists. Change it on its page.")
    if not _REGION_NAME.fullmatch(name):
        raise ControlError("A name has 1 to 63 lower-case letters, digits, dots and hyphens.")
    check_s3_region(endpoints, options)
    _sealed_credentials(options, None)


def _find_s3_region(name: str) -> ReplicationRegion | None:
    """Return the S3 region that has this name; refuse a name of another kind."""
    current = ReplicationRegion.objects.filter(name=name).first()
    if name == settings.RS3GW_REGION:
        raise ControlError(f"{name} is this node's own region; choose another name.")
    if current is not None and current.kind != RegionKind.S3 and current.sealed_pairing_key:
        raise ControlError(f"{name} is an rs3gw region; choose another name.")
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


def _sealed_credentials(options: S3Options, current: ReplicationRegion | None) -> str:
    """Return the credentials, sealed for the other nodes."""
    if bool(options.access_key) != bool(options.secret_key):
        raise ControlError("An access key and its secret key belong together: give both or none.")
    keys = (options.access_key, options.secret_key)
    if not options.access_key and current is not None:
        keys = credentials_of(current)
    if not all(keys):
        raise ControlError("A new S3 region needs an access key and its secret key.")
    return secretbox.seal_for_cluster(json.dumps(keys).encode(), purpose=CREDENTIALS)
