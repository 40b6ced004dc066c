"""Finds the unused files of this node whose object is still on its way from a running member.

A body may be stored here long before its event comes, and may have no other copy until then.
The pieces of a body are of use only together, so all stay while any member refers to it.
`absent_writers` does the same for members that are down.
"""

from collections.abc import Collection
from functools import partial

from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call_many, json_of
from replication.bodies import body_queue, body_requests
from replication.models import HealingItem, ItemKind, RegionBody
from rs3gw.common import identity
from rs3gw.common.releases import Level
from rs3gw.storage import commit
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks.body_references import is_referenced

#: Answers to which of up to 400 bodies this node's index refers.
REFERENCED_BODIES = Endpoint(
    "POST",
    "/_cluster/blobs/referenced",
    request=json_of(list[str]),
    answer=json_of(list[str]),
    timeout_seconds=10.0,
)
_NEVER_USED = RegionBody.objects.filter(had_object=False).values_list("pk", flat=True)
_ASKED_ABOUT = _NEVER_USED | RegionBody.objects.filter(nodes__contains="/").values_list(
    "pk", flat=True
)


def among(names: Collection[str]) -> set[str]:
    """Return those of a batch of unused bodies that a running member needs, or may need."""
    peers = [node for node in body_requests.reachable_peers() if node.level >= Level.V0_4_0]
    if not peers or not (new := list(_ASKED_ABOUT.filter(pk__in=names))):
        return set()
    replies = call_many(peers, REFERENCED_BODIES, new)
    return set(new) if replies.errors else set[str]().union(*replies.answers.values())


def is_any_only_here() -> bool:
    unused = HealingItem.objects.filter(kind=ItemKind.DELETE).values("sha256")
    names = list(_NEVER_USED.filter(pk__in=unused, nodes=identity.load().node_id))
    return any(map(among, body_queue.batches(names)))


def expect(names: Collection[str]) -> None:
    """Record that a new object will use these files, even if a deleted one had the same bytes."""
    deleted = RegionBody.objects.filter(pk__in=names, is_needed=False, had_object=True)
    if deleted.exists():
        commit.run(partial(deleted.update, had_object=False))


@serve(REFERENCED_BODIES)
def handle_reference_request(_: Caller, names: list[str]) -> list[str]:
    return [
        name for name in names[: body_queue.BATCH_ROWS] if is_hash(name) and is_referenced(name)
    ]
