"""Applies the regions and rules that paired regions share to this node's rows.

The result depends only on the registers, not on the order in which they arrived.
"""

from collections.abc import Collection, Sequence

from django.conf import settings
from django.db.models import Q

from replication.log import registers
from replication.models import BucketReplicationConfig, RegionKind, Register, ReplicationRegion
from replication.regions.agreed import pairing_keys, region_rows
from replication.regions.core import shares
from replication.regions.core.shares import HOMED, SHARED_SCOPE, Offer, OfferDecision, Share


def endpoint_home_region(region: ReplicationRegion) -> str:
    """Return where an S3 endpoint was set up; "" for a region of nodes, which has one name."""
    return (region.home or settings.RS3GW_REGION) if region.kind == RegionKind.S3 else ""


def _incoming_offers(share: Share) -> list[Offer]:
    """Return the regions or rules that other regions share with this one."""
    partners = pairing_keys.partners(share)
    homes = {f"{SHARED_SCOPE}:{home}": home for home in partners}
    rows = Register.objects.filter(
        scope__in=list(homes), name__startswith=f"{HOMED[share]}/", is_deleted=False
    )
    return [
        Offer(
            share=share,
            name=row.name.partition("/")[2],
            home=homes[row.scope],
            value=value,
            since_ms=max(partners[homes[row.scope]], int(value.get("created_ms", 0))),
        )
        for row in rows
        if (value := row.value or {}) and not value.get("is_withdrawn")
    ]


def _region_decisions() -> list[OfferDecision]:
    """Return which of the regions that others share take effect here."""
    own = Register.objects.filter(scope=shares.REGION_SCOPE, is_deleted=False)
    names = set(own.values_list("name", flat=True))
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
            region_rows.write_region(name, offer.value, home=offer.home)
    for name, home in homes.items():
        is_gone = home or (name in changed and registers.read(shares.REGION_SCOPE, name) is None)
        if is_gone and name not in in_effect:
            region_rows.drop_region(name)


def _recompute_rule_rows(changed: Collection[str]) -> None:
    for name in changed:
        if registers.read(shares.RULE_SCOPE, name) is None:
            BucketReplicationConfig.objects.filter(name=name, home="").delete()
    in_effect = _offers_in_effect(_rule_decisions())
    shared = BucketReplicationConfig.objects.filter(home__gt="").order_by()
    homes = dict(shared.values_list("name", "home"))
    for name, offer in in_effect.items():
        if name in changed or homes.get(name) != offer.home:
            region_rows.write_rule(name, offer.value, home=offer.home, since_ms=offer.since_ms)
    ended = [name for name in homes if name not in in_effect]
    BucketReplicationConfig.objects.filter(name__in=ended).delete()


def _offers_in_effect(decided: Collection[OfferDecision]) -> dict[str, Offer]:
    offers = (each.offer for each in decided if each.standing is shares.OfferStatus.IN_EFFECT)
    return {offer.name: offer for offer in offers}
