"""Collects the disk space of all nodes, to tell how much clients can still write in the region.

That amount, the room left, is less than the free space, because each object is stored as several
copies or erasure-coded pieces, according to the region's placement plan. This module gathers the
facts, and `room_answer` does the calculation. The module also tells how fast the stored data grows.

The other nodes (members, or peers) are asked for their figures. For a member that does not answer,
the coarser values that it has last spread by gossip (the nodes' regular status messages) are used.
"""

from collections.abc import Mapping
from datetime import date, timedelta
from typing import Any

from django.db.models import QuerySet, Sum

from cluster import selectors as cluster
from cluster.core.node import Liveness, NodeInfo
from replication.repair.core import room_answer
from replication.repair.core.room_answer import NodeSpace, RoomFacts, RoomLeft
from replication.repair.protection import member_drives
from rs3gw.bodies import body_holders, copy_counts
from rs3gw.bodies.core.node_room import UNLIMITED, Room
from rs3gw.bodies.member_room import room_of
from rs3gw.common import clock
from rs3gw.common.cache import Expiring
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.prepared_query import prepared_for_arguments
from rs3gw.storage.disks.disk_reserve import FULL_BYTES
from rs3gw.usage import member_figures
from rs3gw.usage.core.capacity import daily_growth
from rs3gw.usage.member_figures import Answer, SpaceFigures
from rs3gw.usage.models import SIZES, UsageDay

# The least amount of data from which the fraction of large, erasure-coded objects is estimated.
# Fewer bytes say little about the objects to come, so the missing bytes are counted as large.
SAMPLE_BYTES_MIN = 2**28
# The number of past days from which the growth is calculated.
GROWTH_DAYS = 7
# How long the calculated growth is cached.
GROWTH_FRESH_SECONDS = 60.0


def current() -> RoomLeft:
    """Return how much clients can still write in the region.

    The members are asked for their space, so that every node gives the same answer.
    """
    answers = member_figures.latest_peer_figures(cluster.peers())
    return room_answer.answer(_facts(answers))


def free_bytes() -> int | None:
    """Return the bytes that clients can still write, by the members' last answers.

    The result is None if no limit is known. No member is asked, so that an idle node's background
    worker can call this without causing traffic.
    """
    return room_answer.writable_bytes(_facts(member_figures.known_peer_figures()))


def capacity_bytes() -> int | None:
    """Return how many bytes of objects would fit if all disks were empty.

    The result is None if no limit is known. No member is asked.
    """
    return room_answer.capacity_bytes(_facts(member_figures.known_peer_figures()))


def _facts(answers: Mapping[str, Answer]) -> RoomFacts:
    """Return the input of the calculation, from the members' `answers` and this node's state."""
    plan, peers = body_holders.current_plan(), cluster.peers()
    silent = frozenset(
        peer.node_id for peer in peers if _is_silent(peer, answers.get(peer.node_id))
    )
    spaces = {cluster.self_info().node_id: _space_in(member_figures.local_space())}
    for peer in peers:
        answer = answers.get(peer.node_id)
        # An old answer of a silent member is used only if gossip has no figures of that member.
        has_gossiped_space = peer.disk_total_bytes is not None
        prefers_gossip = peer.node_id in silent and has_gossiped_space
        figures = answer.figures["disk"] if answer and not prefers_gossip else None
        spaces[peer.node_id] = _space_in(figures) if figures else _space_from_gossip(peer)
    return RoomFacts(
        plan=plan,
        replication_factor=body_holders.replication_factor(plan),
        spaces=spaces,
        # Which members are on the same machine or drive, and so must not count its space twice.
        sharing=member_drives.current(),
        working_disks=_working_disks(),
        # The fraction of the bytes that is in objects large enough for erasure coding. `protection`
        # is None until a person has set the region's protection. Until then the fraction is unused.
        large_share=copy_counts.large_share(SAMPLE_BYTES_MIN) if plan.protection else 1.0,
        # Less room than this is reported as none.
        full_bytes=FULL_BYTES,
        silent_nodes=silent,
        # These members have disks (`size_bytes` is their sum), but have not reported the room on
        # them, which therefore appears as `UNLIMITED`.
        unreported_nodes=frozenset(
            peer.node_id
            for peer in peers
            if peer.size_bytes and spaces[peer.node_id].room == UNLIMITED
        ),
    )


def _is_silent(peer: NodeInfo, answer: Answer | None) -> bool:
    """Return whether a member has failed, has never answered, or has not answered recently."""
    return peer.liveness == Liveness.FAILED or answer is None or not answer.is_fresh


def _space_in(figures: SpaceFigures | None) -> NodeSpace:
    """Convert the figures of all disks of a node to the form that the calculation takes.

    A node that keeps its objects at an S3 endpoint has None for its figures, and unlimited room.
    """
    if figures is None:
        return NodeSpace(UNLIMITED)
    # `room_bytes` is the free space less the node's reserve. Not every answer has that field.
    room_bytes = figures.get("room_bytes", figures["free_bytes"])
    room = Room(room_bytes, figures["total_bytes"])
    return NodeSpace(room, figures["free_bytes"], figures.get("file_systems", ()))


def _space_from_gossip(peer: NodeInfo) -> NodeSpace:
    """Return a member's space as the member has last announced it by gossip."""
    return NodeSpace(room_of(peer.node_id), peer.disk_free_bytes or 0)


def _working_disks() -> dict[str, int]:
    """Return the number of working disks of each node that has announced its disks."""
    # `node.disks` has the size of each disk, which is negative if the disk has failed.
    return {
        node.node_id: sum(size > 0 for size in node.disks)
        for node in body_holders.current_inputs().nodes
        if node.disks
    }


@cached_while_quiet
@prepared_for_arguments
def _growth_by_day(today: date) -> QuerySet[UsageDay, Any]:
    """Return the query for pairs of a recent day and the growth of all buckets on that day.

    The decorators run the query and cache its rows, so a caller gets a list. The rows with the
    source `SIZES` record the sizes of buckets, and the other rows record traffic.
    """
    # One more day is read, because `daily_growth` leaves out the first day.
    first_day = today - timedelta(days=GROWTH_DAYS + 1)
    rows = UsageDay.objects.filter(source=SIZES, day__range=(first_day, today)).values_list("day")
    return rows.annotate(Sum("growth_bytes"))


def _read_growth() -> float | None:
    """Return the recent growth in bytes per day; None if it is not known."""
    now = clock.utcnow()
    return daily_growth(dict(_growth_by_day(now.date())), now)


# Call this to get the result of `_read_growth`, which is cached for `GROWTH_FRESH_SECONDS`.
growth_bytes_per_day = Expiring(_read_growth, GROWTH_FRESH_SECONDS).get


def full_in_text(days: float) -> str:
    """Return the words for a region that will be full in this number of days."""
    if days < 1:
        return "full within a day"
    whole_days = round(days)
    return f"full in about {whole_days:,} {'day' if whole_days == 1 else 'days'}"
