"""Applies the registers of regions, rules, pairings, limits and held deletes on this node."""

from collections.abc import Mapping
from typing import Any

from django.db.models import F

from replication.log import bucket_state, registers, throttling, write_holds
from replication.log.bandwidth import BANDWIDTH_SCOPE
from replication.models import BandwidthLimit, DeleteHold, HoldState, RegionPairing
from replication.regions import earlier_rules, pairing_keys, region_rows, shared_settings
from replication.regions.core.shared_settings import (
    REGION_SCOPE,
    RULE_SCOPE,
    SHARED_SCOPE,
    parse_shares,
)
from rs3gw.common import clock, identity
from rs3gw.common.crypto import secretbox
from rs3gw.storage.models import Bucket

HOLD_SCOPE = "delete-hold"
DECISION_SCOPE = "delete-decision"
BUCKET_SCOPE = "bucket"


def define_registers() -> None:
    registers.define(REGION_SCOPE, apply_region)
    registers.define(RULE_SCOPE, apply_rule)
    registers.define(SHARED_SCOPE, apply_shared)
    registers.define(pairing_keys.PAIRING_SCOPE, apply_pairing)
    registers.define(pairing_keys.PARTNER_SCOPE, apply_partner)
    registers.define(BUCKET_SCOPE, apply_setting)
    registers.define(BANDWIDTH_SCOPE, apply_limit)
    registers.define(HOLD_SCOPE, apply_hold)
    registers.define(DECISION_SCOPE, apply_decision)
    registers.define(write_holds.SCOPE, write_holds.apply_hold)


def apply_hold(name: str, value: registers.Value) -> None:
    """Record the deletes that another node holds back."""
    message: Mapping[str, Any] = value or {}
    if not message or message["node"] == identity.load().node_id:
        # The holder's own row is the source, and may know more by now.
        return
    since = clock.from_ms(message["since_ms"])
    stored = DeleteHold.objects.filter(name=name).first()
    copied = ("region", "is_outgoing", "bucket", "state", "held", "sample")
    fields = {field: message[field] for field in copied}
    fields |= {"node_id": message["node"], "held_since": since}
    if message["state"] != HoldState.HELD or stored is None or stored.held_since != since:
        fields["decision"] = ""
    DeleteHold.objects.update_or_create(name=name, defaults=fields)


def apply_decision(name: str, value: registers.Value) -> None:
    """Note what an operator decided about the deletes that are held now."""
    message: Mapping[str, Any] = value or {}
    since = clock.from_ms(message.get("since_ms", 0))
    DeleteHold.objects.filter(name=name, held_since=since, state=HoldState.HELD).update(
        decision=message.get("decision", ""),
        decided_by=message.get("author", ""),
        decided_at=clock.utcnow(),
    )


def apply_setting(name: str, value: registers.Value) -> None:
    """Update a bucket's row after one of its settings changed.

    Every write needs versioning, quota and conflict strategy, so the row has copies of them.
    """
    incarnation = name.rpartition("/")[0].partition(":")[2]
    bucket = Bucket.objects.select_related("alias_of").filter(incarnation=incarnation).first()
    if bucket is None:
        return
    home = bucket_state.home_of(bucket)
    scopes = [
        f"{BUCKET_SCOPE}:{one.incarnation}" for one in bucket_state.undeleted_generations(home)
    ]
    Bucket.objects.filter(pk=home.pk).update(
        settings_revision=F("settings_revision") + 1, **registers.in_bucket_row(scopes)
    )


def apply_region(name: str, value: registers.Value) -> None:
    if value is not None:
        region_rows.write_region(name, value)
    shared_settings.settle(regions={name})


def apply_rule(name: str, value: registers.Value) -> None:
    if value is not None:
        region_rows.write_rule(name, value)
        earlier_rules.on_rule_saved(name, value)
    shared_settings.settle(rules={name})


def apply_shared(name: str, value: registers.Value) -> None:
    """Apply a region or rule of a paired region; `name` is `shared:HOME/KIND/NAME`."""
    _, kind, plain_name = name.split("/")
    if kind == REGION_SCOPE:
        shared_settings.settle(regions={plain_name})
    else:
        shared_settings.settle(rules={plain_name})


def apply_pairing(name: str, value: registers.Value) -> None:
    """Record the next pairing key, and the settings that this region offers to share."""
    if value is None:
        RegionPairing.objects.filter(region=name).delete()
    else:
        sealed, purpose = str(value.get("next_key", "")), pairing_keys.PURPOSE
        key = secretbox.unseal_from_cluster(sealed, purpose=purpose) if sealed else b""
        RegionPairing.objects.update_or_create(
            region=name,
            defaults={
                "sealed_next_key": secretbox.seal(key, purpose=purpose) if key else "",
                "next_from_ms": int(str(value.get("next_from_ms", 0))),
                "shares": parse_shares(value.get("shares")),
            },
        )
    shared_settings.settle()


def apply_partner(name: str, value: registers.Value) -> None:
    """Record the settings that a paired region offers to share."""
    shares = parse_shares((value or {}).get("shares"))
    RegionPairing.objects.update_or_create(region=name, defaults={"their_shares": shares})
    shared_settings.settle()


def apply_limit(name: str, value: registers.Value) -> None:
    """Update a bandwidth limit's row; `name` is `SCOPE/NAME`."""
    scope, _, limited = name.partition("/")
    if value is None:
        BandwidthLimit.objects.filter(scope=scope, name=limited).delete()
    else:
        lifted_until_ms = int(str(value.get("lifted_until_ms", 0)))
        BandwidthLimit.objects.update_or_create(
            scope=scope,
            name=limited,
            defaults={
                "bytes_per_second": int(str(value["bytes_per_second"])),
                "schedule": value.get("zoned_schedule", value["schedule"]),
                "lifted_until": clock.from_ms(lifted_until_ms) if lifted_until_ms else None,
                "changed_by": str(value.get("changed_by", "")),
            },
        )
    throttling.forget_limits()
