"""Decides whether a paired region has the bodies that its objects name.

Equal bytes are stored once, so an object that names a hash gives access to the bytes that are here
under that hash. Knowing a hash therefore never counts. A region has a body if it has sent all its
bytes, if it has given their proof, or if this region shares a version with these bytes with it.
"""

import hmac
from collections.abc import Collection, Iterable, Mapping

from cluster import selectors as cluster_selectors
from cluster.peer.serving import Caller, serve
from cluster.rpc import call_many
from replication.core.events import ReplicationEvent
from replication.log import entry_conversion, region_hooks
from replication.log.receiving import body_receivers
from replication.models import RegionBody
from rs3gw.bodies import body_reads, indexed_sizes
from rs3gw.bodies.body_endpoints import (
    PROVE_BODIES,
    SHOWN_BODIES,
    BodyProof,
    ShownQuery,
    WantedBodies,
)
from rs3gw.bodies.placing.file_stream import OVERDUE_SECONDS
from rs3gw.bodies.transfers import body_proofs
from rs3gw.common import database
from rs3gw.common.releases import Level
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks import blobs, shown_bodies
from rs3gw.storage.disks.body_locations import Body


def with_bodies_to_show(
    region: str, sizes: Mapping[str, int], answer: WantedBodies
) -> WantedBodies:
    """Add to the answer to an offer the bodies that are here, but that the region has to show.

    A region of 0.5.0 knows no proofs, and sends these bodies like the other wanted ones.
    """
    present = sizes.keys() - answer["wanted"]
    # A member that hangs must not hold up the other region. At worst, a body is proven twice.
    provable = not_shown(region, [(name, sizes[name]) for name in present], OVERDUE_SECONDS)
    for sha256 in present - provable:
        # The version that vouches for a body may be deleted before the new object arrives.
        shown_bodies.add(region, sha256)
    if not provable:
        return answer
    to_show = {name: sizes[name] for name in sorted(provable)}
    return {**body_receivers.add_stored_bodies(to_show, answer, region), "provable": list(to_show)}


def not_shown(region: str, bodies: Collection[Body], seconds_max: float | None = None) -> set[str]:
    """Return the hashes of the bodies that a region has not shown to have.

    Args:
        seconds_max: The longest wait for a member. A member that is silent vouches for nothing.
    """
    unmarked = [
        (sha256, size_bytes)
        for sha256, size_bytes in bodies
        if sha256 != blobs.EMPTY_SHA256 and not shown_bodies.renew(region, sha256)
    ]
    if not unmarked:
        return set()
    shared = region_hooks.bodies_shared_with(region, unmarked)
    unknown = {body[0] for body in unmarked if body not in shared}
    return unknown - _marked_at_members(region, unknown, seconds_max)


def _marked_at_members(region: str, hashes: set[str], seconds_max: float | None) -> set[str]:
    """Return which of these bodies a region has shown to another member of this region."""
    members = [
        node
        for node in cluster_selectors.routable()
        if not node.is_self and node.level >= Level.V0_6_0
    ]
    if not hashes or not members:
        return set()

    def named_in(answers: Mapping[str, list[str]]) -> set[str]:
        return {sha256 for answer in answers.values() for sha256 in answer}

    database.release_connections()
    replies = call_many(
        members,
        SHOWN_BODIES,
        ShownQuery(region=region, hashes=sorted(hashes)),
        until=lambda answers: hashes <= named_in(answers),
        timeout_seconds=seconds_max,
    )
    return named_in(replies.answers)


def remove_used_marks(region: str, delivered: Iterable[ReplicationEvent]) -> None:
    """Remove the marks of the bodies of a region's own objects, which it will not send again.

    A version that the region has only forwarded is not shared with it, so its marks stay.
    """
    for event in delivered:
        if event.origin_region == region:
            for sha256, size_bytes in entry_conversion.event_bodies(event):
                if not body_reads.is_inline(size_bytes):
                    shown_bodies.remove(region, sha256)


@serve(PROVE_BODIES)
def handle_proofs(caller: Caller, proofs: list[BodyProof]) -> list[str]:
    """Compare a region's proofs with the bodies here; mark and return the hashes that match."""
    accepted = []
    for one in proofs[: body_proofs.REQUEST_BODIES_MAX]:
        sha256, size_bytes = one["body"]
        # A read with a wrong size would report intact files as damaged.
        if not is_hash(sha256) or size_bytes != _recorded_size(sha256):
            continue
        expected = body_proofs.compute(caller.region, one["body"])
        if expected and hmac.compare_digest(expected.encode(), one["proof"].encode()):
            shown_bodies.add(caller.region, sha256)
            accepted.append(sha256)
    return accepted


def _recorded_size(sha256: str) -> int | None:
    """Return a body's size by this node's copy, the index or the census; None if it is unknown."""
    counted = RegionBody.objects.filter(pk=sha256).values_list("size_bytes", flat=True)
    return (
        blobs.confirmed_size(sha256) or indexed_sizes.read([sha256]).get(sha256) or counted.first()
    )


@serve(SHOWN_BODIES)
def handle_shown_query(_: Caller, query: ShownQuery) -> list[str]:
    """Return which of some bodies a region has shown to this node."""
    return [sha256 for sha256 in query["hashes"] if shown_bodies.renew(query["region"], sha256)]
