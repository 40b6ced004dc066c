"""Finds the paired regions that have a body, and the nodes to ask there."""

import math
from collections.abc import Iterator, Sequence
from contextlib import suppress

from cluster.errors import PeerError
from cluster.rpc import call, recent_failures
from cluster.transport import PeerClient
from replication.models import RegionKind, ReplicationRegion
from replication.regions.lost_bodies.body_answers import BODIES_MAX, FIND_BODIES
from replication.regions.lost_bodies.shared_bodies import SharedBodies
from replication.regions.read_through import region_requests
from rs3gw.bodies.body_endpoints import OfferedBodies
from rs3gw.bodies.region_bodies import RegionCopies
from rs3gw.common import clock, node_confirmation
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.errors import SealError
from rs3gw.storage.disks.body_locations import Body

# No further node of a region is tried after this time.
SEARCH_SECONDS_MAX = 20.0


def partners() -> Sequence[str]:
    return _paired_regions() if node_confirmation.is_confirmed() else ()


@cached_while_quiet
def _paired_regions() -> Sequence[str]:
    paired = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).exclude(sealed_pairing_key="")
    return tuple(paired.order_by("priority", "name").values_list("name", flat=True))


def sources(body: Body) -> list[str]:
    paired = partners()
    return [region for region in paired if SharedBodies(region).may_be_there(body, paired)]


def find(wanted: Sequence[Body]) -> list[RegionCopies]:
    paired, found = partners() if wanted else (), []
    for region in paired:
        shared = SharedBodies(region)
        asked = [body for body in wanted if shared.may_be_there(body, paired)]
        for client in nodes_to_try(region) if asked else ():
            with suppress(PeerError):
                found.append(_ask(region, client, asked))
                break
    return found


def _ask(region: str, client: PeerClient, asked: Sequence[Body]) -> RegionCopies:
    present, limit = set[str](), math.inf
    for start in range(0, len(asked), BODIES_MAX):
        question = OfferedBodies(bodies=list(asked[start : start + BODIES_MAX]))
        answer = call(client, region_requests.encrypted_endpoint(region, FIND_BODIES), question)
        present.update(answer["present"])
        limit = min(limit, answer["bytes_per_second"] or math.inf)
    names = frozenset(name for name, _ in asked if name in present)
    return RegionCopies(region=region, client=client, present=names, bytes_per_second=limit)


def nodes_to_try(region: str) -> Iterator[PeerClient]:
    """Yield the nodes of a region; those that are failing last, and only now and then."""
    try:
        group = region_requests.region_peer_group(region)
    except SealError:
        return
    deadline = clock.monotonic() + SEARCH_SECONDS_MAX
    for client in sorted(group.clients, key=lambda one: recent_failures.has_failed(one.name)):
        if clock.monotonic() > deadline:
            return
        if recent_failures.claim_attempt(client.name, skip_seconds=group.skip_seconds):
            yield client
