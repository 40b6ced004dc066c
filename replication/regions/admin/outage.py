"""The outage simulator: what would stop, and what would be missing, if a part were gone."""

from collections.abc import Sequence
from dataclasses import dataclass

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse

from replication.regions.core.outage import Outage, RegionOutage
from replication.regions.insight import outage
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pages import page, respond
from rs3gw.common.units import format_duration

LASTS = (
    (600, "10 minutes"),
    (3600, "1 hour"),
    (28_800, "8 hours"),
    (86_400, "1 day"),
    (604_800, "7 days"),
)
LASTS_DEFAULT = 3600


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of a simulation in one sentence."""

    tone: str
    headline: str


def judge(found: Outage, regions: Sequence[RegionOutage]) -> Verdict:
    """Return the worst that an outage would mean."""
    if found.unreadable.bodies:
        return Verdict("bad", f"{found.unreadable.bodies:,} bodies could not be read")
    if found.refusing:
        word = "bucket" if len(found.refusing) == 1 else "buckets"
        return Verdict("bad", f"{len(found.refusing)} {word} would refuse writes")
    if found.degrading:
        return Verdict("warn", f"{', '.join(found.degrading[:5])} would refuse writes for a while")
    if found.nodes and not found.has_majority:
        return Verdict("warn", "No majority would be left to decide anything")
    if found.single.bodies:
        return Verdict(
            "warn", f"Service continues, with one copy left of {found.single.bodies:,} bodies"
        )
    if regions:
        worst = max(regions, key=lambda region: region.missing_seconds)
        seconds = format_duration(worst.missing_seconds)
        return Verdict("warn", f"{worst.destination} would lack the last {seconds} of writes")
    return Verdict("ok", "Nothing would stop, and nothing would be missing")


@page("outage/", "outage")
def simulator(request: HttpRequest) -> HttpResponse:
    """Let the user choose nodes and regions, and show the effects of their outage."""
    if not request.user.has_perm("cluster.view_node"):
        raise PermissionDenied
    nodes, regions = request.GET.getlist("node"), request.GET.getlist("region")
    asked = request.GET.get("lasts", "")
    lasts_seconds = int(asked) if asked in {str(seconds) for seconds, _ in LASTS} else LASTS_DEFAULT
    context = {
        "title": "Outage simulator",
        "parts": outage.parts(),
        "nodes": nodes,
        "regions": regions,
        "lasts": LASTS,
        "lasts_seconds": lasts_seconds,
    }
    try:
        found = outage.simulate(nodes=nodes, regions=regions, lasts_seconds=lasts_seconds)
        context |= {"found": found, "verdict": judge(found.region, found.regions)}
    except Rs3gwError as error:
        context["problem"] = error.message
    return respond(request, "replication/outage.html", context)
