"""Finds the bodies that no backup of the region can have, because no node has them."""

from collections.abc import Iterator

from cluster import selectors as cluster
from rs3gw.backup import body_inventory
from rs3gw.bodies import body_requests, body_search, table_answers
from rs3gw.bodies.body_holders import holder_ids
from rs3gw.common import identity
from rs3gw.storage.core import body_name_set
from rs3gw.storage.disks import blobs


def find(needed_files: bytes) -> Iterator[str]:
    """Yield the lost ones of a `body_name_set`, perhaps more than once.

    While a member does not answer, only the bodies that this node should have can count as lost.
    """
    own, peers = identity.load().node_id, body_requests.reachable_peers()
    others = {node.node_id for node in cluster.registered_members()} - {own}
    for page in body_inventory.pages_of_entries():
        needed = [
            (name, size_bytes)
            for entry in page
            if not entry.headers.tier
            for name, size_bytes in entry.bodies()
            if body_name_set.contains(needed_files, name)
        ]
        doubtful = sorted(table_answers.perhaps_not_elsewhere(needed))
        absent = [body for body in doubtful if not blobs.is_on_disk(body[0])]
        missing, silent = body_search.search(absent, peers)
        peers = [peer for peer in peers if peer not in silent]
        have_all_answered = others <= {peer.node_id for peer in peers}
        for name, _ in sorted(missing):
            # It may have moved here meanwhile.
            if (have_all_answered or own in holder_ids(name)) and not blobs.is_on_disk(name):
                yield name
