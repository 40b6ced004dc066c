"""Collects every node's report on a storage class, and serves this node's report."""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Any

from cluster import selectors as cluster
from cluster.peer.serving import Caller, reject_parse_errors, serve
from cluster.rpc import JSON_OBJECT, Endpoint, call_many
from replication.log.status import selectors
from replication.models import AppliedActor, StorageClass
from rs3gw.bodies import (
    body_holders,
    body_search,
    coded_counts,
    copy_counts,
    indexed_sizes,
    tiered_bodies,
)
from rs3gw.bodies.body_holders import current_plan, holder_ids
from rs3gw.bodies.core import holdings
from rs3gw.common import database, identity
from rs3gw.s3.tiers import moved_versions, returned_versions, unknown_copies
from rs3gw.s3.tiers.core import copies
from rs3gw.s3.tiers.core.copies import Copy, CopyUsage
from rs3gw.storage.disks import blobs

TIMEOUT_SECONDS = 15.0
COUNTERS = ("moved_bytes", "read_bytes", "freed_bytes")
#: Answers the counters of the storage class `uid`, and whether this node needs the named `copies`
#: at its endpoint.
STORAGE_CLASS = Endpoint("POST", "/_cluster/storage-class", request=JSON_OBJECT, answer=JSON_OBJECT)


@dataclass(frozen=True, slots=True)
class NodeReports:
    """The reports of all nodes, this one included."""

    by_node: Mapping[str, Mapping[str, Any]]
    unreachable: list[str]

    def why_incomplete(self) -> str:
        if self.unreachable or not body_holders.covers_all_members(set(self.by_node)):
            return f"{', '.join(self.unreachable) or 'a seed node'} does not answer"
        return ""


def query_nodes(uid: str, *, seconds: float = TIMEOUT_SECONDS, **more: object) -> NodeReports:
    """Query all nodes; `more` is `copies` with names to judge, or `is_leaving` before a removal."""
    question = {"uid": uid, **more}
    peers = cluster.registered_peers()
    replies = call_many(peers, STORAGE_CLASS, question, timeout_seconds=seconds)
    return NodeReports(
        by_node={**replies.answers, identity.load().node_id: _local_report(question)},
        unreachable=[n.node_id for n in peers if n.node_id not in replies.answers],
    )


@serve(STORAGE_CLASS)
def serve_report(_: Caller, question: dict[str, Any]) -> dict[str, Any]:
    with reject_parse_errors():
        return _local_report(question)


def _local_report(question: Mapping[str, Any]) -> dict[str, Any]:
    tier = StorageClass.objects.filter(uid=str(question["uid"])).first()
    if tier is None:
        return {}
    asked = list(filter(None, map(copies.parse, question.get("copies", []))))
    is_leaving = bool(question.get("is_leaving"))
    return {
        **{name: getattr(tier, name) for name in (*COUNTERS, "stored_bytes", "counted_ms")},
        "problem": tier.problem,
        "is_original": tier.actor == identity.load().actor,
        "is_empty": is_leaving
        and tier.brings_back
        and not moved_versions.is_storage_class_in_use(tier),
        "uses": {str(copy): use for copy, use in local_copy_states(tier, asked).items()}
        if asked
        else {},
    }


def local_copy_states(tier: StorageClass, asked: Collection[Copy]) -> dict[Copy, CopyUsage]:
    """Return this node's use of copies. Those of versions that it never saw count as needed."""
    applied, returned = selectors.highest_applied(), returned_versions.highest()
    # The numbers of another region have gaps here.
    remote = set(AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True))
    by_copy, releases = {}, unknown_copies.releases(tier, asked)
    for copy in asked:
        highest = max(applied.get(copy.actor, 0), returned.get(copy.actor, 0))
        is_seen = copy.actor in remote or copy.seq <= highest
        may_judge = releases.get(str(copy), is_seen)
        by_copy[copy] = _local_copy_state(tier, copy) if may_judge else CopyUsage.NEEDED
    # A loss of power must not bring back an object whose copy has since been deleted.
    database.wait_for_sync()
    return by_copy


def _local_copy_state(tier: StorageClass, copy: Copy) -> CopyUsage:
    if moved_versions.is_version_live(copy.actor, copy.seq):
        mark = tiered_bodies.tier_mark(copy.actor, copy.seq)
        if mark.move < copy.move:
            return CopyUsage.UNFINISHED
        if (mark.uid, mark.move) == (tier.uid, copy.move):
            return CopyUsage.NEEDED
    if not tiered_bodies.is_needed_on_disk(copy.sha256):
        return CopyUsage.UNUSED
    if blobs.is_on_disk(copy.sha256):
        return CopyUsage.ON_MY_DISK
    if usage := _usage_by_pieces(copy.sha256):
        return usage
    is_holder = identity.load().node_id in holder_ids(copy.sha256)
    return CopyUsage.NEEDED if is_holder else CopyUsage.ON_OTHER_DISKS


def _usage_by_pieces(sha256: str) -> CopyUsage | None:
    """The census may be behind, so each node vouches for its own pieces; None if not coded."""
    bodies = indexed_sizes.read([sha256]).items() if current_plan().protection else ()
    group = coded_counts.groups_of(bodies).get(sha256)
    if group is None:
        return None
    tally = copy_counts.tally()
    counted = sum(holdings.node_of(word) == tally.own for word in group)
    is_protected = tally.copies_of(group) >= tally.wanted_copies
    if not is_protected or len(body_search.own_pieces(bodies)) < counted:
        return CopyUsage.NEEDED
    return CopyUsage.ON_MY_DISK if counted else CopyUsage.ON_OTHER_DISKS
