"""Says whether the standbys of one origin get each other's writes: only the origin relays them."""

from collections.abc import Iterator
from dataclasses import dataclass

from replication.models import SiteReport
from replication.regions.agreed import mirror_terms
from replication.regions.agreed.mirror_terms import Mirror
from replication.regions.failover.core import RegionSummary
from rs3gw.common import json_codec


@dataclass(frozen=True, slots=True)
class RelayNote:
    headline: str
    detail: str
    is_problem: bool = True


def relay_notes() -> Iterator[RelayNote]:
    """Yield what a standby must know about a fail-over that involves another standby."""
    for mirror in mirror_terms.active_mirrors():
        if not mirror_terms.roles(mirror).relays and mirror.other_standbys:
            reports = SiteReport.objects.filter(region=mirror.origin)
            error, summary = reports.values_list("error", "summary").first() or ("", None)
            note = _relay_note(
                mirror, json_codec.decode(RegionSummary, summary or {}), is_silent=bool(error)
            )
            if note:
                yield note


def _relay_note(mirror: Mirror, summary: RegionSummary, *, is_silent: bool) -> RelayNote | None:
    origin, others, main = mirror.origin, " and ".join(mirror.other_standbys), summary.taken_over_by
    advice = (
        f"If {origin} is lost for good, end its mirrors, and offer new ones in the main region."
    )
    if mirror_terms.roles(mirror).is_main:
        detail = f"They pass only through {origin}, which does not answer. {advice}"
        headline = f"The writes of this region do not reach {others}"
        return RelayNote(headline, detail) if is_silent else None
    if main and (is_silent or summary.is_cut_off_from_main):
        cause = "does not answer" if is_silent else f"cannot reach {main}"
        detail = f"Its writes arrive only through {origin}, which {cause}. {advice}"
        return RelayNote(f"This region does not follow the main region {main}", detail)
    if main:
        detail = f"Send writes there. They arrive here through {origin}."
        return RelayNote(f"{main} is the main region", detail, is_problem=False)
    if is_silent:
        detail = (
            f"{origin} is also mirrored to {others}. Let only one standby take over. The writes of "
            f"a new main region arrive here only once {origin} is back. {advice}"
        )
        return RelayNote(f"This region does not follow a fail-over to {others}", detail)
    return None
