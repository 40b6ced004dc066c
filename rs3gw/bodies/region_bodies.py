"""The copies of bodies in paired regions, for reads and for healing."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from cluster.peer.serving import Caller
from cluster.transport import PeerClient
from rs3gw.bodies.body_endpoints import WantedBodies
from rs3gw.bodies.core.body_spans import Span
from rs3gw.common.slots import Slot
from rs3gw.storage.disks.body_locations import Body

PATH = "/_cluster/shared/bodies"


@dataclass(frozen=True, slots=True, kw_only=True)
class RegionCopies:
    """The bodies that a region offers, the node that said so, and its bandwidth limit for them."""

    region: str
    client: PeerClient
    present: frozenset[str]
    bytes_per_second: float


# The paired regions that this node may ask, by priority.
partners: Slot[[], Sequence[str]] = Slot()
# Those that should have a body, as far as this region knows.
sources: Slot[[Body], Sequence[str]] = Slot()
# Asks their sources for some bodies; a region that does not answer is left out.
find: Slot[[Sequence[Body]], Sequence[RegionCopies]] = Slot()
# Yields a span from these regions, as far as they have it. Raises `BodyMissing` if one that may
# have it does not answer, and `BodyLost` in place of the last chunk if the hash is wrong.
read: Slot[[Sequence[str], Span], Iterator[bytes]] = Slot()
# Extends this region's answer to a region's offer, given the offered sizes by hash. It adds the
# bodies that are stored here, but that the other region has yet to prove that it has.
with_bodies_to_show: Slot[[str, Mapping[str, int], WantedBodies], WantedBodies] = Slot()
# Applies the batch of events that came together with the bodies that have these hashes. Returns
# the encoded results, or "" if the sender has to post the batch again.
apply_carried_batch: Slot[[str, Caller, Collection[str]], str] = Slot()


def holders(wanted: Sequence[Body]) -> dict[str, str]:
    """Return a region for each of these bodies that one has, by hash."""
    return {name: one.region for one in reversed(find(wanted)) for name in one.present}
