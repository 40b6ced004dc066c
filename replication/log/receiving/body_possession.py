"""Checks that another region really has the bytes of the objects that it replicates to this region.

A region is a cluster, and its nodes are called members. A *body* is the bytes of an object, and is
stored once under its SHA-256 hash. An object that names a hash therefore gives access to whatever
bytes are stored here under that hash. A region that knew only a hash could replicate such an object
and so read somebody else's data. To prevent that, an object is accepted only if the sending region
has *shown* that it has the body. A body counts as shown in these cases:

- The region has sent all the bytes.
- The region has sent a *proof*: an HMAC of the bytes, which cannot be derived from their hash.
- The body belongs to an object version that the region may read anyway (a *shared* version).
- The body is empty.

A body is shown before the object that refers to it arrives. In between, a *mark* records that the
body was shown: an empty file on the member that got the bytes or the proof (see `shown_bodies`).
The other members can ask for the mark. It expires after a while unless it is renewed.

The functions below handle the steps of one transfer: the region offers hashes
(`with_bodies_to_show`), and sends bytes or proofs (`handle_proofs`). Its objects are then checked
(`not_shown`) and stored (`remove_used_marks`). `@serve` marks the handler of a node-to-node call.
"""

import hmac
from collections.abc import Collection, Iterable, Mapping

from cluster import selectors as cluster_selectors
from cluster.peer.serving import Caller, serve
from cluster.rpc import call_many
from replication.core.events import ReplicationEvent
from replication.log import entry_conversion, region_hooks
from replication.models import RegionBody
from rs3gw.bodies import body_reads, indexed_sizes
from rs3gw.bodies.body_endpoints import (
    PROVE_BODIES,
    SHOWN_BODIES,
    BodyProof,
    ShownQuery,
    WantedBodies,
)
from rs3gw.bodies.placing import body_receivers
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
    """Add to an offer's answer the bodies that are stored here, but that are not yet shown.

    Before it sends bodies, a region offers their hashes, and this node answers which ones it wants.
    A body that is stored here already, but that the region has not shown, is added to the wanted
    bodies and listed as `provable`: a proof will do in place of its bytes. A region that runs 0.5.0
    knows no proofs, and sends the bytes of these bodies.

    Each stored body that the region has already shown gets a mark.

    Args:
        region: The name of the sending region.
        sizes: The size in bytes of each offered body, by its hash.
        answer: The answer so far, whose `wanted` lists the bodies that are not stored here.
    """
    stored_here = sizes.keys() - answer["wanted"]
    stored_bodies = [(sha256, sizes[sha256]) for sha256 in stored_here]
    # Wait only briefly for the members' marks, so that a member that hangs does not hold up the
    # other region. At worst, a body is proven twice.
    provable = not_shown(region, stored_bodies, seconds_max=OVERDUE_SECONDS)
    for sha256 in stored_here - provable:
        # The body may count as shown only because of a shared version. That version could be
        # deleted before the new object arrives, so the body gets a mark now.
        shown_bodies.add(region, sha256)
    if not provable:
        return answer
    to_show = {sha256: sizes[sha256] for sha256 in sorted(provable)}
    # This adds the bodies to `wanted`, and chooses the member that is to receive each of them.
    extended = body_receivers.add_stored_bodies(to_show, answer, region)
    return {**extended, "provable": list(to_show)}


def not_shown(region: str, bodies: Collection[Body], seconds_max: float | None = None) -> set[str]:
    """Return the hashes of the given bodies that `region` has not shown.

    The check looks at this node's marks, then at shared versions, and then at the members' marks.
    It does not ask whether a body is stored here. The callers check that themselves, and treat a
    body that is not shown like a missing one: they ask the region to send the body.

    Args:
        bodies: Pairs of hash and size.
        seconds_max: The longest wait for a member; None for the call's usual timeout. The marks of
            a member that does not answer in time do not count.
    """
    # `renew` extends the life of a mark, and returns whether the mark exists.
    unmarked = [
        (sha256, size_bytes)
        for sha256, size_bytes in bodies
        if sha256 != blobs.EMPTY_SHA256 and not shown_bodies.renew(region, sha256)
    ]
    if not unmarked:
        return set()
    shared = region_hooks.bodies_shared_with(region, unmarked)
    unshared = {sha256 for sha256, size_bytes in unmarked if (sha256, size_bytes) not in shared}
    return unshared - _marked_at_members(region, unshared, seconds_max)


def _marked_at_members(region: str, hashes: set[str], seconds_max: float | None) -> set[str]:
    """Ask the other nodes of this region, and return the hashes that have a mark on any node."""
    # The routable nodes are those that are up. A node that runs 0.5.0 keeps no marks.
    members = [
        node
        for node in cluster_selectors.routable()
        if not node.is_self and node.level >= Level.V0_6_0
    ]
    if not hashes or not members:
        return set()

    def marked_hashes(answers: Mapping[str, list[str]]) -> set[str]:
        return {sha256 for answer in answers.values() for sha256 in answer}

    # Return this thread's database connection to the pool before waiting for the network.
    database.release_connections()
    replies = call_many(
        members,
        SHOWN_BODIES,
        ShownQuery(region=region, hashes=sorted(hashes)),
        # Stop waiting as soon as every hash has a mark at some member.
        until=lambda answers: hashes <= marked_hashes(answers),
        timeout_seconds=seconds_max,
    )
    return marked_hashes(replies.answers)


def remove_used_marks(region: str, delivered: Iterable[ReplicationEvent]) -> None:
    """Remove the marks that are no longer needed, now that a region's objects are stored here.

    A version that was written in `region` is now a shared version, so its bodies count as shown
    without marks. A version that `region` has only forwarded from a third region is not shared, so
    its marks stay. Only this node's marks are removed; those of other members expire.

    Args:
        delivered: The events (records of changes) that `region` has delivered.
    """
    for event in delivered:
        if event.origin_region == region:
            for sha256, size_bytes in entry_conversion.event_bodies(event):
                # A small body travels inside its event, and needs no mark.
                if not body_reads.is_inline(size_bytes):
                    shown_bodies.remove(region, sha256)


@serve(PROVE_BODIES)
def handle_proofs(caller: Caller, proofs: list[BodyProof]) -> list[str]:
    """Verify a region's proofs against the bodies here, and return the hashes that match.

    Each matching body is marked as shown by the calling region. A wrong proof is no error: its hash
    is left out of the result, and the body gets no mark. The same goes for a body that cannot be
    read here, and for the proofs beyond the limit for one request.
    """
    accepted = []
    for claim in proofs[: body_proofs.REQUEST_BODIES_MAX]:
        sha256, size_bytes = claim["body"]
        # Do not trust the claimed size. Computing the proof reads the body, and a read with a wrong
        # size would report intact files as damaged.
        if not is_hash(sha256) or size_bytes != _recorded_size(sha256):
            continue
        # The expected proof is "" if the body cannot be read here.
        expected = body_proofs.compute(caller.region, claim["body"])
        if expected and hmac.compare_digest(expected.encode(), claim["proof"].encode()):
            shown_bodies.add(caller.region, sha256)
            accepted.append(sha256)
    return accepted


def _recorded_size(sha256: str) -> int | None:
    """Return the size in bytes that is recorded here for a body, or None if there is no record.

    The first of these sources that knows the body wins: this node's own copy, the objects and
    uploads that refer to the body, and `RegionBody`, the table of all bodies in the region.
    """
    sizes_in_table = RegionBody.objects.filter(pk=sha256).values_list("size_bytes", flat=True)
    return (
        blobs.confirmed_size(sha256)
        or indexed_sizes.read([sha256]).get(sha256)
        or sizes_in_table.first()
    )


@serve(SHOWN_BODIES)
def handle_shown_query(_: Caller, query: ShownQuery) -> list[str]:
    """Tell another node which of the queried bodies have a mark here, and renew those marks."""
    return [sha256 for sha256 in query["hashes"] if shown_bodies.renew(query["region"], sha256)]
