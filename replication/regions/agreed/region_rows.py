"""Updates the rows of remote regions and rules from their registers."""

import json
from functools import partial
from typing import Any, cast

from django.conf import settings
from django.db.models import QuerySet

from replication.core.pause import Pause
from replication.core.rule_options import stored_options
from replication.core.rules import Rule, may_widen_selection
from replication.log.sending import lanes, link_breakers, new_rules, paused_rules
from replication.models import (
    AcceptedDifference,
    BucketReplicationConfig,
    ComparisonCursor,
    CopyJob,
    DestinationKind,
    ForeignUpload,
    Lane,
    RegionKind,
    RegionTest,
    ReplicationRegion,
    StorageClass,
    UnconfirmedKey,
)
from replication.regions.agreed import definitions, grant_rows, rule_owners
from replication.regions.core.definition_values import RegionValue, RuleValue
from rs3gw.common import clock, database, hlc
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError
from rs3gw.common.prepared_query import prepared
from rs3gw.storage import rows, short_transactions

CREDENTIALS = "s3-credentials"

_HAS_RULE = "SELECT 1 FROM replication_bucketreplicationconfig WHERE name = %s"
_all_regions = prepared(ReplicationRegion.objects.all())


def write_region(name: str, value: RegionValue, *, home: str = "") -> None:
    """Update a region's row; `home` is the region that shares it, "" for this one."""
    is_s3 = value.get("kind") == RegionKind.S3
    pause = Pause.from_json(value.get("pause"))
    is_enabled = value.get("is_enabled", True) or pause.is_over(clock.utcnow())
    test = RegionTest.objects.select_related("region").filter(region__name=name).first()
    region, _ = ReplicationRegion.objects.update_or_create(
        name=name,
        defaults={
            **(_s3_fields(value) if is_s3 else _rs3gw_fields(value)),
            "home": home,
            "label": value.get("label", ""),
            "endpoints": value["endpoints"],
            "priority": value.get("priority", 1),
            "is_enabled": is_enabled,
            "pause": None if is_enabled else pause.to_json(),
        },
    )
    if test and _tested_values(test.region) != _tested_values(region):
        test.delete()
    link_breakers.probe_soon(link_breakers.region_key(name))


def _tested_values(region: ReplicationRegion) -> tuple[object, ...]:
    """Return the values whose change outdates a connection test."""
    try:
        return region.endpoints, region.signing_region, region.addressing, credentials_of(region)
    except SealError:
        return ()


def _rs3gw_fields(value: RegionValue) -> dict[str, object]:
    key = secretbox.unseal_from_cluster(value["pairing_key"], purpose="pairing")
    return {
        "kind": RegionKind.RS3GW,
        "has_same_accounts": value.get("has_same_accounts", True),
        "sealed_pairing_key": secretbox.seal(key, purpose="pairing"),
    }


def _s3_fields(value: RegionValue) -> dict[str, object]:
    credentials = secretbox.unseal_from_cluster(value["credentials"], purpose=CREDENTIALS)
    return {
        "kind": RegionKind.S3,
        "sealed_credentials": secretbox.seal(credentials, purpose=CREDENTIALS),
        "signing_region": value["signing_region"],
        "addressing": value["addressing"],
        "creates_buckets": value["creates_buckets"],
    }


def drop_region(name: str) -> None:
    """Remove a region's row, its pairing key, its grants, and the shared rules that target it.

    If one of this region's own rules targets it, the row is only disabled, so that the rule works
    again when the region is added again.
    """
    grant_rows.end_grants_and_claims(region=name)
    rules = BucketReplicationConfig.objects.filter(region__name=name)
    rules.exclude(home="").delete()
    # Another node may have created a storage class at the same time; it must stay readable.
    if rules.exists() or StorageClass.objects.filter(endpoint=name).exists():
        ReplicationRegion.objects.filter(name=name).update(
            home="", is_enabled=False, pause=None, sealed_pairing_key=""
        )
        return
    if any(found[short_transactions.DELETE_ROWS :].exists() for found in _waiting_work(name)):
        short_transactions.prepare_first(partial(delete_waiting_work, name))
    ReplicationRegion.objects.filter(name=name).delete()
    Lane.objects.filter(destination_kind="region", destination=name).delete()
    CopyJob.objects.filter(region=name).delete()
    for model in (UnconfirmedKey, ForeignUpload, AcceptedDifference, ComparisonCursor):
        model.objects.filter(region=name).delete()


def delete_waiting_work(name: str) -> int:
    """Delete what waits for a removed region in short transactions; return how many rows."""
    return sum(map(short_transactions.delete_in_batches, _waiting_work(name)))


def _waiting_work(name: str) -> tuple[QuerySet[Any], ...]:
    return (
        lanes.deliveries_to(DestinationKind.REGION, name),
        UnconfirmedKey.objects.filter(region=name),
        AcceptedDifference.objects.filter(region=name),
    )


def write_rule(name: str, value: RuleValue, *, home: str = "", since_ms: int = 0) -> None:
    """Update a rule's row.

    If the rule selects more than before, its logged changes are sent, because a node may have
    written objects before it received the rule. A job copies what has left the log.

    Args:
        home: The region in which the rule was made; "" for this one.
        since_ms: Since when that region shares the rule; it selects nothing here before.
    """
    # The region's register may still be on its way; the rule completes when it arrives.
    region = next((one for one in _all_regions() if one.name == value["region"]), None)
    if region is None:
        region, _ = ReplicationRegion.objects.get_or_create(
            name=value["region"], defaults={"is_enabled": False}
        )
    stored = None
    if database.fetch_one(_HAS_RULE, (name,)):
        stored = BucketReplicationConfig.objects.select_related("region").filter(name=name).first()
    former = None if stored is None else stored.to_rule()
    # Another region may have written this time, so limit it to the allowed clock skew.
    latest_ms = clock.now_ms() + int(settings.RS3GW_CLOCK_SKEW_MAX_SECONDS * 1000)
    places_since_ms = min(value.get("places_since_ms", 0), latest_ms)
    if stored is not None and "past" not in value:
        value = _with_dropped_fields(name, home, value)
    columns = {
        **stored_options(name, value),
        "past": Rule.from_json(name, value).past.to_json(),
        "bucket": value["bucket"],
        "owner": rule_owners.owner_from_register(name, home, value),
        "region": region,
        "home": home,
        "saved_in": value.get("saved_in", ""),
        "is_mirror": not home and value.get("is_mirror") is True,
        "since_hlc": value.get("since_hlc", 0),
        "revision": value.get("revision", 1),
        "selects_since_ms": max(since_ms, value.get("selects_since_ms", 0)),
        "places_since_ms": places_since_ms,
    }
    rules = BucketReplicationConfig.objects
    if stored is None and not home:
        # Its register is locked, so no other transaction inserts this row.
        rule = rules.create(name=name, **columns)
    else:
        rule, _ = rules.update_or_create(name=name, defaults=columns)
    # Later local writes are ordered after the edit, regardless of clock skew.
    rows.observe_all_clocks(hlc.pack(places_since_ms))
    if stored is not None or rule.is_paused:
        paused_rules.apply_pause_state(rule)
    saved = rule.to_rule()
    if may_widen_selection(former, saved):
        # A connection to S3 knows the rules, and a filter on tags halves the size of batches.
        if former is None and region.kind != RegionKind.S3 and not saved.filter.depends_on_tags():
            new_rules.send_logged_changes(saved, is_copied=value.get("is_bucket_copied") is True)
        else:
            new_rules.reconnect_and_resend(saved)
    if rule.is_enabled:
        link_breakers.probe_soon(link_breakers.region_key(region.name))


def _with_dropped_fields(name: str, home: str, value: RuleValue) -> RuleValue:
    """Return a rule that 0.6.0 has saved, with the fields which that release drops."""
    kind, register = definitions.rule_register(name, home)
    writes = kind.history(
        register, value__has_key="past", value__created_ms=value.get("created_ms")
    )
    earlier = (writes and writes[-1].json) or {}
    kept = {field: earlier[field] for field in ("expiries", "past") if field in earlier}
    return cast("RuleValue", {**kept, **value})


def credentials_of(region: ReplicationRegion) -> tuple[str, str]:
    """Return access key and secret key of an S3 endpoint, empty if none; may raise `SealError`."""
    if not region.sealed_credentials:
        return "", ""
    access_key, secret_key = json.loads(
        secretbox.unseal(region.sealed_credentials, purpose=CREDENTIALS)
    )
    return str(access_key), str(secret_key)
