"""Applies the registers of regions, rules, pairings and limits on this node."""

from dataclasses import replace

from replication.core.register_sharing import Secrets, Sharing
from replication.log import bucket_state, registers
from replication.log.sending import throttling
from replication.log.writes import bandwidth_limits
from replication.log.writes.bandwidth_limits import LimitValue
from replication.models import BandwidthLimit, RegionPairing
from replication.regions.agreed import definitions, pairing_keys, region_rows, shared_rows
from replication.regions.core.definition_values import (
    PairingValue,
    PartnerValue,
    RegionValue,
    RuleValue,
    SharedValue,
)
from replication.regions.core.shares import REGION_SCOPE, Share, parse_shares
from replication.regions.grants import earlier_rules
from rs3gw.common import cache, clock
from rs3gw.common.crypto import secretbox
from rs3gw.storage.selectors import find_exact_incarnation


def apply_setting(name: str, value: registers.SettingValue | None) -> None:
    """Update a bucket's row after one of its settings changed.

    Every write needs versioning, quota and conflict strategy, so the row has copies of them.
    """
    incarnation = name.rpartition("/")[0].partition(":")[2]
    if generation := find_exact_incarnation(incarnation):
        bucket_state.update_setting_columns(generation)


def apply_region(name: str, value: RegionValue | None) -> None:
    if value is not None:
        region_rows.write_region(name, value)
    shared_rows.recompute_rows(regions={name})


def apply_rule(name: str, value: RuleValue | None) -> None:
    if not (value and value.get("is_mirror")):
        # The rule may have been in the way of a mirror, which now checks its buckets again.
        cache.invalidate()
    if value is not None:
        region_rows.write_rule(name, value)
        earlier_rules.on_rule_saved(name, value)
    if value is None or pairing_keys.partners(Share.RULES):
        shared_rows.recompute_rows(rules={name})


def apply_shared_definition(name: str, value: SharedValue | None) -> None:
    """Apply a region or rule of a paired region; `name` is `shared:HOME/KIND/NAME`."""
    _, kind, plain_name = name.split("/")
    if kind == REGION_SCOPE:
        shared_rows.recompute_rows(regions={plain_name})
    else:
        shared_rows.recompute_rows(rules={plain_name})


def apply_pairing(name: str, value: PairingValue | None) -> None:
    """Record the next pairing key, and the settings that this region offers to share."""
    if value is None:
        RegionPairing.objects.filter(region=name).delete()
    else:
        sealed, purpose = value.get("next_key", ""), pairing_keys.PURPOSE
        key = secretbox.unseal_from_cluster(sealed, purpose=purpose) if sealed else b""
        RegionPairing.objects.update_or_create(
            region=name,
            defaults={
                "sealed_next_key": secretbox.seal(key, purpose=purpose) if key else "",
                "next_from_ms": value.get("next_from_ms", 0),
                "shares": parse_shares(value.get("shares")),
            },
        )
    shared_rows.recompute_rows()


def apply_partner(name: str, value: PartnerValue | None) -> None:
    """Record the settings that a paired region offers to share."""
    shares = parse_shares((value or {}).get("shares"))
    RegionPairing.objects.update_or_create(region=name, defaults={"their_shares": shares})
    shared_rows.recompute_rows()


def apply_limit(name: str, value: LimitValue | None) -> None:
    """Update a bandwidth limit's row; `name` is `SCOPE/NAME`."""
    scope, _, limited = name.partition("/")
    if value is None:
        BandwidthLimit.objects.filter(scope=scope, name=limited).delete()
    else:
        lifted_until_ms = value.get("lifted_until_ms", 0)
        BandwidthLimit.objects.update_or_create(
            scope=scope,
            name=limited,
            defaults={
                "bytes_per_second": value["bytes_per_second"],
                "schedule": value.get("zoned_schedule", value["schedule"]),
                "per_node": bandwidth_limits.is_per_node(value),
                "lifted_until": clock.from_ms(lifted_until_ms) if lifted_until_ms else None,
                "changed_by": value.get("changed_by", ""),
            },
        )
    throttling.clear_limit_cache()


REGIONS = replace(
    definitions.REGIONS,
    apply=apply_region,
    sharing=Sharing(
        share=Share.REGIONS, secrets=Secrets("s3-credentials", required=("credentials",))
    ),
)
RULES = replace(definitions.RULES, apply=apply_rule, sharing=Sharing(share=Share.RULES))
SHARED = replace(definitions.SHARED, apply=apply_shared_definition)
PAIRINGS = replace(definitions.PAIRINGS, apply=apply_pairing)
PARTNERS = replace(definitions.PARTNERS, apply=apply_partner)
BUCKET_SETTINGS = replace(registers.BUCKET_SETTINGS, apply=apply_setting)
LIMITS = replace(bandwidth_limits.LIMITS, apply=apply_limit)
