"""Findings about lifecycle rules that are late."""

from collections.abc import Iterator, Mapping

from django.conf import settings

from replication.regions.expiry import expiry_waits
from rs3gw.common.slots import Slot
from rs3gw.common.units import format_exact_duration
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.conditions.findings.core.headline_and_findings import abbreviated_list

# The buckets that are being read for their rules, with the keys read so far.
unfinished_passes: Slot[[], Mapping[str, int]] = Slot()


def lifecycle_findings() -> Iterator[Finding]:
    if waits := {name: one for name, one in expiry_waits.read_waits().items() if one.peers}:
        peers = abbreviated_list(sorted({peer for one in waits.values() for peer in one.peers}))
        limit = format_exact_duration(settings.RS3GW_LIFECYCLE_WAIT_MAX_SECONDS)
        detail = (
            f"At their last run, changes of {peers} may not have arrived here. Expired objects "
            f"stay until they have, for {limit} at most."
        )
        yield declared.LIFECYCLE_WAITS.finding(
            f"Lifecycle rules wait in {abbreviated_list(sorted(waits))}",
            advice=detail,
            value=len(waits),
        )
    if passes := unfinished_passes():
        budget = format_exact_duration(settings.RS3GW_LIFECYCLE_RUN_MAX_SECONDS // 2)
        yield declared.LIFECYCLE_READS.finding(
            f"Lifecycle rules are reading {abbreviated_list(sorted(passes))}",
            advice=f"{sum(passes.values()):,} keys have been read. The others expire or move "
            f"when their turn comes. Each run reads for up to {budget}, half of "
            "RS3GW_LIFECYCLE_RUN_MAX.",
            value=len(passes),
        )
