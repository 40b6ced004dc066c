"""Finds the reasons why this region cannot have a mirror with another one."""

from django.conf import settings

from replication.models import RegionKind, ReplicationRegion
from replication.regions.agreed import mirror_terms
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared

_paired_rows = prepared(
    ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).exclude(sealed_pairing_key="")
)


@cached_while_quiet
def paired_regions() -> dict[str, ReplicationRegion]:
    return {row.name: row for row in _paired_rows()}


def pair_refusal_reason(region: str, *, is_origin: bool) -> str:
    """Return why there can be no mirror with a region, and what to do; "" if there can."""
    own, row = settings.RS3GW_REGION, paired_regions().get(region)
    if region == own:
        return f"{own} is this node's own region. Name the other one."
    if row is None:
        return (
            f"{region} is not an rs3gw region that is paired with {own}. "
            "`rs3gw mirror invite` pairs a new region and offers it a mirror."
        )
    if not row.has_same_accounts:
        return (
            f"A mirror shares all teams, but {own} treats those of {region} as unrelated. "
            f"Turn has_same_accounts on for {region} in {own} first."
        )
    return local_refusal_reason(region, is_origin=is_origin)


def local_refusal_reason(region: str, *, is_origin: bool) -> str:
    """Return why this region cannot take a role in a mirror with `region`; "" if it can."""
    own = settings.RS3GW_REGION
    for mirror in mirror_terms.active_mirrors():
        if mirror.region == region:
            continue
        if mirror.origin == own and not is_origin:
            return (
                f"{own} is mirrored to {mirror.region}, and mirrors cannot form a chain. "
                "End that mirror first."
            )
        if mirror.origin != own:
            advice = f"Offer the mirror in {mirror.origin}" if is_origin else "End that one first"
            return (
                f"{own} keeps the mirror of {mirror.origin}. Mirrors cannot form a chain, and a "
                f"standby has one origin. {advice}."
            )
    return ""
