"""Space, objects and request rates of the whole region, for the overview."""

from collections.abc import Sequence
from dataclasses import dataclass

from django.db.models import Count, Q, Sum

from cluster import selectors as cluster
from cluster.core.node import Liveness, NodeInfo
from replication.repair.core.room_answer import RoomLeft
from rs3gw.bodies import body_holders
from rs3gw.bodies.core.copy_tally import wanted_copies
from rs3gw.common import clock, identity
from rs3gw.common.cache import Expiring
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket
from rs3gw.usage import member_figures, room_left
from rs3gw.usage.core.capacity import days_until_full
from rs3gw.usage.member_figures import Answer

TOTALS_FRESH_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class SilentNode:
    """A member that sends no figures; `age_seconds` is the age of its last ones, if any."""

    node_id: str
    age_seconds: float | None


@dataclass(frozen=True, slots=True, kw_only=True)
class StorageFigures:
    """Space, objects and requests of a region.

    Attributes:
        used_bytes: Size of all versions, each counted once.
        free_bytes: Size of the new objects that fit; None if bodies are kept at an S3 endpoint.
        copy_count: The copies of each object, or what its pieces are as good as.
        scheme: The code of large objects, such as `4+2`; empty if they are whole copies.
        growth_bytes_per_day: None until a whole day has been observed.
        full_in_days: None unless the region grows.
        errors_per_second: Responses with a status of 500 or more.
        silent_nodes: Their requests are left out, and their disks count as last reported.
    """

    used_bytes: int
    free_bytes: int | None
    disk_free_bytes: int | None
    disk_total_bytes: int | None
    disk_count: int
    copy_count: int
    scheme: str = ""
    growth_bytes_per_day: int | None
    full_in_days: float | None
    object_count: int
    version_count: int
    bucket_count: int
    uncounted_bucket_count: int
    requests_per_second: float
    errors_per_second: float
    client_errors_per_second: float
    node_count: int
    silent_nodes: Sequence[SilentNode]


def _read_totals() -> dict[str, int]:
    return Bucket.objects.filter(state__in=selectors.SERVED_STATES).aggregate(
        used_bytes=Sum("usage__size_bytes", default=0),
        object_count=Sum("usage__object_count", default=0),
        version_count=Sum("usage__version_count", default=0),
        bucket_count=Count("pk"),
        uncounted_bucket_count=Count("pk", filter=Q(usage__measured_at=None)),
    )


_totals = Expiring(_read_totals, TOTALS_FRESH_SECONDS)


def storage_figures(room: RoomLeft | None = None) -> StorageFigures:
    """Return the region's figures on stored data, free space and requests.

    A caller that has already computed the room that is left passes it as `room`.
    """
    room = room or room_left.current()
    own_id, peers = identity.load().node_id, cluster.peers()
    answers = {
        **member_figures.known_peer_figures(),
        own_id: Answer(member_figures.local_figures(), clock.monotonic()),
    }
    silent = [
        SilentNode(peer.node_id, _age_seconds(peer, answers.get(peer.node_id)))
        for peer in peers
        if peer.liveness == Liveness.FAILED
        or not (peer.node_id in answers and answers[peer.node_id].is_fresh)
    ]
    heard = {own_id, *(peer.node_id for peer in peers)} - {one.node_id for one in silent}
    fresh = [answers[node_id].figures for node_id in heard]
    growth = room_left.growth_bytes_per_day()
    plan = body_holders.current_plan().protection
    return StorageFigures(
        **_totals.get(),
        free_bytes=room.free_bytes,
        disk_free_bytes=room.disk_free_bytes,
        disk_total_bytes=room.disk_total_bytes,
        disk_count=room.disk_count,
        scheme=str(plan.scheme) if plan and plan.scheme else "",
        copy_count=wanted_copies(body_holders.current_plan(), body_holders.replication_factor()),
        growth_bytes_per_day=None if growth is None else round(growth),
        full_in_days=days_until_full(room.free_bytes, growth),
        requests_per_second=round(sum(one["requests_per_second"] for one in fresh), 1),
        errors_per_second=round(sum(one["errors_per_second"] for one in fresh), 1),
        client_errors_per_second=round(sum(one["client_errors_per_second"] for one in fresh), 1),
        node_count=len(peers) + 1,
        silent_nodes=silent,
    )


def _age_seconds(peer: NodeInfo, answer: Answer | None) -> float | None:
    if answer is not None:
        return round(answer.age_seconds, 1)
    if peer.disk_total_bytes is None or peer.liveness == Liveness.ALIVE:
        return None
    return round(max(0.0, (clock.utcnow() - peer.last_seen).total_seconds()), 1)
