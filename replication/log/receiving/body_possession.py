"""Checks that another region really has the bytes of the objects that it replicates to this region.

A region is a cluster of nodes. It stores each *body* (the bytes of an object) once, under its
SHA-256 hash, and a replicated object names its body by that hash. Without a check, a region that
knew only a hash could replicate an object with that hash, and so read somebody else's data. So an
object is accepted only after the sending region has *shown* that it has the body.

A transfer has these steps, of which this module is the receiving side:

1. The sender offers the hashes of its bodies. This node asks for the bodies that the region lacks,
   and `with_bodies_to_show` also asks for the stored bodies that the sender has not shown.
2. The sender shows each body. It sends either the bytes, which other modules receive, or a *proof*,
   which `handle_proofs` verifies. A proof is an HMAC of the bytes, keyed with the sender's name.
   It cannot be derived from the hash of the bytes.
   The node that gets the bytes or the proof writes a *mark*: an empty file that means "this region
   has shown this body". The module `shown_bodies` keeps the marks, which expire unless renewed.
3. The sender sends the objects, and `not_shown` looks for the marks of their bodies. A mark may be
   on another node of this region, which answers with `handle_shown_query`.
4. Once the objects are stored, `remove_used_marks` cleans up.

Two kinds of body count as shown without a mark: the empty body, and a *shared* body. A body is
shared if the sender may read it anyway, because it belongs to an object version here that the
sender has written, or that is replicated unchanged to the sender.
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
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks import blobs, shown_bodies
from rs3gw.storage.disks.body_locations import Body


def with_bodies_to_show(
    region: str, sizes: Mapping[str, int], answer: WantedBodies
) -> WantedBodies:
    """Extend the answer to an offer, so that it also asks for stored bodies that are not shown.

    These bodies are added to the answer's list `wanted`. They are also listed in `provable`, which
    tells the sender that a proof will do in place of the bytes.

    As a side effect, each stored body that already counts as shown gets a mark on this node.

    Args:
        region: The name of the sending region.
        sizes: The size in bytes of each offered body, by its hash.
        answer: The answer so far, whose `wanted` lists the hashes of the bodies that are missing.
    """
    stored_here = sizes.keys() - answer["wanted"]
    stored_bodies = [(sha256, sizes[sha256]) for sha256 in stored_here]
    # `OVERDUE_SECONDS` is a short wait for the other nodes' marks, so that a node that hangs does
    # not hold up the sender. At worst, a body is proven twice.
    unshown = not_shown(region, stored_bodies, seconds_max=OVERDUE_SECONDS)
    for sha256 in stored_here - unshown:
        # The body may count as shown only because it is shared. The version that makes it shared
        # could be deleted before the new object arrives, so the body gets a mark now.
        shown_bodies.add(region, sha256)
    if not unshown:
        return answer
    to_show = {sha256: sizes[sha256] for sha256 in sorted(unshown)}
    # This adds the bodies to `wanted`, and chooses the node that is to receive each of them.
    extended = body_receivers.add_stored_bodies(to_show, answer, region)
    return {**extended, "provable": list(to_show)}


def not_shown(region: str, bodies: Collection[Body], seconds_max: float | None = None) -> set[str]:
    """Return the hashes of the given bodies that `region` has not shown.

    The check looks at this node's marks, then at the shared bodies, and then at the other nodes'
    marks. It renews the marks that it finds. It does not check whether a body is stored here.

    Args:
        bodies: Pairs of hash and size.
        seconds_max: The longest wait for a node; None for the call's usual timeout. The marks of
            a node that does not answer in time do not count.
    """
    # `renew` extends the life of a mark, and returns whether the mark exists.
    unmarked = [
        (sha256, size_bytes)
        for sha256, size_bytes in bodies
        if sha256 != blobs.EMPTY_SHA256 and not shown_bodies.renew(region, sha256)
    ]
    if not unmarked:
        return set()
    # `shared` has pairs of hash and size, because a body must match a stored version in both.
    shared = region_hooks.bodies_shared_with(region, unmarked)
    unshared = {sha256 for sha256, size_bytes in unmarked if (sha256, size_bytes) not in shared}
    return unshared - _marked_on_other_nodes(region, unshared, seconds_max)


def _marked_on_other_nodes(region: str, hashes: set[str], seconds_max: float | None) -> set[str]:
    """Ask the other nodes of this region, and return the hashes that have a mark on any node."""
    other_nodes = [node for node in cluster_selectors.routable() if not node.is_self]
    if not hashes or not other_nodes:
        return set()

    def marked_hashes(answers: Mapping[str, list[str]]) -> set[str]:
        return {sha256 for answer in answers.values() for sha256 in answer}

    # Return this thread's database connection to the pool before waiting for the network.
    database.release_connections()
    replies = call_many(
        other_nodes,
        SHOWN_BODIES,
        ShownQuery(region=region, hashes=sorted(hashes)),
        # Stop waiting as soon as every hash has a mark on some node.
        until=lambda answers: hashes <= marked_hashes(answers),
        timeout_seconds=seconds_max,
    )
    return marked_hashes(replies.answers)


def remove_used_marks(region: str, delivered: Iterable[ReplicationEvent]) -> None:
    """Remove the marks that are no longer needed, now that a region's objects are stored here.

    The bodies of a version that was written in `region` are now shared, and need no marks. If
    `region` has only forwarded a version from a third region, that does not make its bodies shared,
    so their marks stay. Only this node's marks are removed; the marks on other nodes expire.

    Args:
        delivered: The events (records of changes) that `region` has delivered.
    """
    for event in delivered:
        if event.origin_region == region:
            for sha256, size_bytes in entry_conversion.event_bodies(event):
                # A small body travels inside its event, and needs no mark.
                if not body_reads.is_inline(size_bytes):
                    shown_bodies.remove(region, sha256)


# `@serve` makes a function the handler of a remote call. The sending region makes this call.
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
