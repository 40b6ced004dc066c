"""The outage simulator's page: the effects of losing some nodes or regions."""

from collections.abc import Sequence

from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse

from replication.regions.outages import simulator as outage
from replication.regions.outages.core.outage_effects import Outage, RegionOutage
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.units import format_duration
from rs3gw.common.web.pages import page, respond

DURATIONS = (
    (600, "10 minutes"),
    (3600, "1 hour"),
    (28_800, "8 hours"),
    (86_400, "1 day"),
    (604_800, "7 days"),
)
DEFAULT_SECONDS = 3600


def outage_headline(nodes: Outage, regions: Sequence[RegionOutage]) -> tuple[str, str]:
    """Return the tone and the headline for the worst effect of an outage."""
    about = "" if nodes.is_exact else "about "
    if count := nodes.unreadable_objects:
        return "bad", f"{about}{count:,} objects could not be read".capitalize()
    if nodes.refusing:
        noun = "bucket" if len(nodes.refusing) == 1 else "buckets"
        return "bad", f"{len(nodes.refusing)} {noun} would refuse writes"
    if nodes.degrading:
        return "warn", f"{', '.join(nodes.degrading[:5])} would refuse writes for a while"
    if nodes.nodes and not nodes.has_majority:
        return "warn", "No majority would be left to decide anything"
    if count := nodes.single_objects:
        return "warn", f"Service continues, with one copy left of {about}{count:,} objects"
    if regions:
        worst = max(regions, key=lambda region: region.missing_seconds)
        seconds = format_duration(worst.missing_seconds)
        return "warn", f"{worst.destination} would lack the last {seconds} of writes"
    return "ok", "Nothing would stop, and nothing would be missing"


@page("outage/", "outage")
def simulator(request: HttpRequest) -> HttpResponse:
    """Let the user choose nodes and regions, and show the effects of their outage."""
    if not request.user.has_perm("cluster.view_node"):
        raise PermissionDenied
    nodes, regions = request.GET.getlist("node"), request.GET.getlist("region")
    asked = request.GET.get("lasts", "")
    lasts_seconds = next((one for one, _ in DURATIONS if str(one) == asked), DEFAULT_SECONDS)
    context = {
        "title": "Outage simulator",
        "parts": outage.outage_candidates(),
        "nodes": nodes,
        "regions": regions,
        "lasts": DURATIONS,
        "lasts_seconds": lasts_seconds,
    }
    try:
        found = outage.simulate(nodes=nodes, regions=regions, lasts_seconds=lasts_seconds)
        tone, headline = outage_headline(found.region, found.regions)
        context |= {"found": found, "tone": tone, "headline": headline}
    except Rs3gwError as error:
        context["problem"] = error.message
    return respond(request, "replication/outage.html", context)
