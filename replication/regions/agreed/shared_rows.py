"""Applies the regions and rules that paired regions share to this node's rows.

The result depends only on the registers, not on the order in which they arrived.
"""

from collections.abc import Collection, Sequence

from django.conf import settings
from django.db.models import Q, QuerySet

from replication.log.status import recent_rates, unfinished_sending
from replication.models import BucketReplicationConfig, RegionKind, ReplicationRegion
from replication.regions.agreed import definitions, pairing_keys, region_rows
from replication.regions.core import shares
from replication.regions.core.shares import HOMED, Offer, OfferDecision, Share


def endpoint_home_region(region: ReplicationRegion) -> str:
    """Return where an S3 endpoint was set up; "" for a region of nodes, which has one name."""
    return (region.home or settings.RS3GW_REGION) if region.kind == RegionKind.S3 else ""


def _incoming_offers(share: Share) -> list[Offer]:
    """Return the regions or rules that other regions share with this one."""
    partners = pairing_keys.partners(share)
    shared = definitions.SHARED.within(*partners).current(name__startswith=f"{HOMED[share]}/")
    return [
        Offer(
            share=share,
            name=one.name.partition("/")[2],
            home=one.part,
            value=value,
            since_ms=max(partners[one.part], value.get("created_ms", 0)),
        )
        for one in shared
        if (value := one.value) and not value.get("is_withdrawn")
    ]


def _region_decisions() -> list[OfferDecision]:
    """Return which of the regions that others share take effect here."""
    names = set(definitions.REGIONS.read_all())
    return shares.resolve_shared_regions(
        _incoming_offers(Share.REGIONS), own=settings.RS3GW_REGION, own_names=names
    )


def _rule_decisions() -> list[OfferDecision]:
    """Return which of the rules that others share take effect here."""
    offers = _incoming_offers(Share.RULES)
    if not offers:
        return []
    # Only a rule of the same name or bucket can stand in an offer's way.
    related = Q(name__in=[offer.name for offer in offers])
    related |= Q(bucket__in=[str(offer.value.get("bucket", "")) for offer in offers])
    rules = BucketReplicationConfig.objects.filter(related, home="").select_related("region")
    usable = ReplicationRegion.objects.exclude(sealed_pairing_key="", sealed_credentials="")
    return shares.resolve_shared_rules(
        offers,
        own=settings.RS3GW_REGION,
        own_rules=[rule.to_rule() for rule in rules],
        regions={region.name: endpoint_home_region(region) for region in usable},
    )


def offer_decisions(home: str) -> Sequence[OfferDecision]:
    """Return a paired region's shared regions and rules, and whether each applies here."""
    decided = [*_region_decisions(), *_rule_decisions()]
    return [each for each in decided if each.offer.home == home]


def recompute_rows(*, regions: Collection[str] = (), rules: Collection[str] = ()) -> None:
    """Recompute the rows of regions and rules, given the names whose registers have changed."""
    _recompute_region_rows(regions)
    _recompute_rule_rows(rules)


def _recompute_region_rows(changed: Collection[str]) -> None:
    in_effect = _offers_in_effect(_region_decisions())
    homes = dict(ReplicationRegion.objects.values_list("name", "home"))
    for name, offer in in_effect.items():
        if name in changed or homes.get(name) != offer.home:
            region_rows.write_region(name, definitions.REGIONS.decode(offer.value), home=offer.home)
    for name, home in homes.items():
        is_gone = home or (name in changed and definitions.REGIONS.read(name) is None)
        if is_gone and name not in in_effect:
            region_rows.drop_region(name)


def _recompute_rule_rows(changed: Collection[str]) -> None:
    for name in changed:
        if definitions.RULES.read(name) is None:
            _drop_rules(BucketReplicationConfig.objects.filter(name=name, home=""))
    in_effect = _offers_in_effect(_rule_decisions())
    shared = BucketReplicationConfig.objects.filter(home__gt="").order_by()
    homes = dict(shared.values_list("name", "home"))
    for name, offer in in_effect.items():
        if name in changed or homes.get(name) != offer.home:
            value = definitions.RULES.decode(offer.value)
            region_rows.write_rule(name, value, home=offer.home, since_ms=offer.since_ms)
    ended = [name for name in homes if name not in in_effect]
    _drop_rules(BucketReplicationConfig.objects.filter(name__in=ended))


def _drop_rules(rows: QuerySet[BucketReplicationConfig]) -> None:
    """Delete the rows of rules, and the figures that this node keeps under their names."""
    for name in rows.values_list("name", flat=True):
        recent_rates.forget(f"rule/{name}")
        unfinished_sending.forget_rule(name)
    rows.delete()


def _offers_in_effect(decided: Collection[OfferDecision]) -> dict[str, Offer]:
    offers = (each.offer for each in decided if each.standing is shares.OfferStatus.IN_EFFECT)
    return {offer.name: offer for offer in offers}
