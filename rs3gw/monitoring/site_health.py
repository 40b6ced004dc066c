"""Whether this region can serve a bucket: for load balancers and DNS, and with reasons by REST."""

from collections.abc import Sequence
from dataclasses import dataclass

from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.views.decorators.cache import never_cache
from django.views.decorators.http import require_safe
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.log.errors import WriteRefused
from replication.log.writes import bucket_consistency
from replication.regions.core.drill_names import DRILL_PREFIX
from replication.regions.sync_status import freshness
from rs3gw.bodies import write_room
from rs3gw.common import node_confirmation
from rs3gw.common.cache import cached
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import operation, serializer_of
from rs3gw.monitoring.health_checks import why_not_ready
from rs3gw.storage import selectors, write_health
from rs3gw.storage.disks import disk_reserve
from rs3gw.storage.disks.incoming_files import folders_for_writing
from rs3gw.storage.errors import RegionFull
from rs3gw.storage.models import Bucket

REQUIREMENTS = frozenset({"fresh", "writable"})


@dataclass(frozen=True, slots=True)
class BucketHealth:
    """Whether a bucket is fresh and writable in this region, and why not."""

    bucket: str
    is_fresh: bool
    is_writable: bool
    reasons: list[str]
    sources: list[freshness.SourceLag]


@dataclass(frozen=True, slots=True)
class SiteHealth:
    """The health of each bucket of this region."""

    region: str
    buckets: list[BucketHealth]


def _bucket_health(buckets: Sequence[Bucket]) -> list[BucketHealth]:
    lags = freshness.lags_by_bucket(bucket.name for bucket in buckets)
    full = _room_problems()
    if not full and (problem := write_health.problem()):
        full.append(problem.reason)
    # It is not notified of a fail-over, so load balancers must not send it writes.
    unconfirmed = [] if node_confirmation.is_confirmed() else ["This node is unconfirmed."]
    healths = []
    for bucket in buckets:
        sources = lags[bucket.name]
        stale = [_stale_reason(source) for source in sources if not source.is_fresh]
        closed = unconfirmed or full or _unwritable_reasons(bucket)
        healths.append(BucketHealth(bucket.name, not stale, not closed, stale + closed, sources))
    return healths


def _room_problems() -> list[str]:
    if write_health.passes_bodies_on():
        return []
    found = [] if disk_reserve.has_free_space() else ["The disk of this node is full."]
    if not folders_for_writing():
        found.append("No disk of this node takes writes.")
    try:
        write_room.require_room(disk_reserve.FULL_BYTES)
    except RegionFull:
        return found or ["This region is full."]
    return found


def _stale_reason(source: freshness.SourceLag) -> str:
    if source.lag_seconds is None:
        return f"{source.region} has not confirmed that everything has arrived."
    return f"The last {source.lag_seconds:.0f} s of changes in {source.region} may be missing."


def _unwritable_reasons(bucket: Bucket) -> list[str]:
    try:
        bucket_consistency.preflight(bucket)
    except WriteRefused as error:
        return [error.reason]
    return []


@cached
def _evaluate_requirements(name: str) -> dict[str, bool] | None:
    """Return which requirements a bucket meets, or all buckets for ""; None if it is not here."""
    bucket = selectors.find_bucket(name)
    if name and bucket is None:
        return None
    buckets = [bucket] if bucket else selectors.list_buckets()
    # A drill blocks writes to its own bucket, which must not move any clients.
    healths = _bucket_health(
        [one for one in buckets if name or not one.name.startswith(DRILL_PREFIX)]
    )
    return {
        "fresh": all(one.is_fresh for one in healths),
        "writable": all(one.is_writable for one in healths) and not write_health.problem(),
    }


@never_cache
@require_safe
def site_health_check(request: HttpRequest, name: str = "") -> HttpResponse:
    """Return 200 or 503. The endpoint is public, so it gives no reasons or numbers."""
    required = {one for text in request.GET.getlist("require") for one in text.split(",")}
    if required - REQUIREMENTS or request.GET.keys() - {"require"}:
        status, text = 400, "Use require=fresh, require=writable or require=fresh,writable."
    else:
        met = None if why_not_ready() else _evaluate_requirements(name)
        is_ok = met is not None and all(met[one] for one in required)
        status, text = (200, "ok") if is_ok else (503, "unavailable")
    return HttpResponse(
        text, "text/plain", status, headers={"x-rs3gw-region": settings.RS3GW_REGION}
    )


class SiteHealthView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("cluster_bucket_health", answer=serializer_of(SiteHealth))
    def get(self, request: Request) -> SiteHealth:
        """Return whether each bucket is fresh and writable in this region, and why not."""
        return SiteHealth(settings.RS3GW_REGION, _bucket_health(selectors.list_buckets()))
