"""Endpoints where other members read this node's index sums, entries, bodies and keys."""

import re
from collections.abc import Mapping
from typing import Any
from uuid import UUID

from cluster import selectors as cluster_selectors
from cluster.peer.serving import Caller, RequestRefused, reject_parse_errors, serve
from replication.log.core.batch_encoding import decode_batch
from replication.log.member_endpoints import (
    CLAIM_KEY,
    DIGEST,
    ENTRIES_BY_DOT,
    ENTRIES_BY_WRITER,
    ENTRY_PAGE,
    FRONTIER,
    KNOWN_VERSIONS,
    MERGE_ENTRIES,
    MERGE_KEY,
    MERGE_REGISTERS,
    READ_KEY,
    READ_REGISTERS,
    RELEASE_KEY,
    ClaimRequest,
    ControlSnapshot,
    Dots,
    FrontierQuery,
    KeyRequest,
    KnownVersions,
    PageQuery,
    RegisterQuery,
    Versions,
    WriterQuery,
)
from replication.log.receiving import copy_on_join, future_changes
from replication.log.status import member_progress, selectors
from replication.log.writes import key_claims, quorum_reads
from replication.repair import catch_up, index_repair, returned_members
from replication.repair.anti_entropy import index_queries
from replication.repair.anti_entropy.index_comparison import DOTS_PER_BATCH
from rs3gw.bodies import body_search, copy_proofs
from rs3gw.bodies.body_endpoints import HELD_BODIES, HeldBodies, OfferedBodies
from rs3gw.common import database
from rs3gw.storage import selectors as storage_selectors
from rs3gw.storage.disks import blobs, body_locations, body_references

BODIES_PER_REQUEST_MAX = 500
_SHA256 = re.compile(r"^[0-9a-f]{64}$")


class RejoinRequired(RequestRefused):
    """An evicted or removed node sent entries that could undo deletes."""

    code = "JoinAgain"
    status = 421
    default_message = "This node was evicted or removed: it must join again."


class NotVotingMember(RequestRefused):
    """This node does not count for a majority yet: it is joining or has just started."""

    code = "NoMember"
    status = 409
    default_message = "This node does not know yet whether it has all confirmed writes."


def _reject_if_evicted(caller: Caller) -> None:
    if member_progress.is_evicted_or_removed(caller.node_id):
        raise RejoinRequired


def _require_vote() -> None:
    """Raise `NotVotingMember` unless this node has finished joining its region.

    Until then, the node may lack writes, and may have objects that were deleted.
    """
    if not cluster_selectors.has_vote():
        raise NotVotingMember


@serve(DIGEST)
def digest(_: Caller, request: dict[str, Any]) -> dict[str, Any]:
    """Run a query of a node that compares its index with this one."""
    _require_vote()
    with reject_parse_errors():
        question = index_queries.IndexQuery.from_json(request)
    return index_queries.run_query(question)


@serve(ENTRIES_BY_WRITER)
def entries_by_writer(_: Caller, query: WriterQuery) -> bytes:
    """Return a page of one writer's changes that are still in the index."""
    return copy_on_join.encode_writer_page(query["actor"], query["after_seq"], query["after"])


@serve(HELD_BODIES)
def blobs_held(_: Caller, request: OfferedBodies) -> HeldBodies:
    """Return which of these bodies are `present` here, and which are durably `held`."""
    return body_inventory(dict(request["bodies"][:BODIES_PER_REQUEST_MAX]))


def body_inventory(wanted: Mapping[str, int]) -> HeldBodies:
    """Return which of these bodies, given with their sizes, are here and which are held."""
    names = [sha256 for sha256 in wanted if _SHA256.match(sha256)]
    # The marks must be read before the disk; see `rs3gw.bodies.core.body_steps`.
    unreliable = copy_proofs.doubtful_among(names)
    present = [sha256 for sha256 in names if _is_present(sha256, wanted[sha256])]
    held = [
        sha256
        for sha256 in present
        if sha256 not in unreliable
        and body_locations.recorded_size(sha256) is not None
        and body_references.is_referenced(sha256)
    ]
    answer = HeldBodies(held=held, present=present)
    if pieces := body_search.own_pieces((name, wanted[name]) for name in {*names} - {*present}):
        answer["pieces"] = pieces
    return answer


def _is_present(sha256: str, size_bytes: int) -> bool:
    stored_bytes = blobs.confirmed_size(sha256)
    return stored_bytes == size_bytes


@serve(FRONTIER)
def frontier(caller: Caller, query: FrontierQuery) -> dict[str, Any]:
    """Return the last change of each writer that was applied here.

    With `highest`, gaps do not count. With `ranges`, which is a digest of what the sender has
    applied, the response also names the changes behind gaps; it is empty when both have applied the
    same. With `told`, a member with that writer id also gets the frontiers that it last reported.
    """
    if "ranges" in query:
        if not cluster_selectors.self_info().has_all_writes:
            # Its response would count towards a majority.
            raise NotVotingMember
        return catch_up.applied_ranges_response(query["ranges"])
    applied = selectors.highest_applied() if "highest" in query else selectors.frontiers()
    answer: dict[str, Any] = {str(actor): seq for actor, seq in applied.items()}
    if "told" in query and caller.is_member:
        answer["told"] = member_progress.last_reported_frontiers(caller.node_id, query["told"])
    return answer


@serve(ENTRY_PAGE)
def entry_page(_: Caller, query: PageQuery) -> bytes:
    return copy_on_join.encode_page(query.get("after", 0))


@serve(ENTRIES_BY_DOT)
def entries_by_dot(_: Caller, request: Dots) -> bytes:
    _require_vote()
    return copy_on_join.encode_entries_by_dot(request["dots"][:DOTS_PER_BATCH])


@serve(MERGE_KEY)
def merge_key(caller: Caller, batch: bytes) -> None:
    _reject_if_evicted(caller)
    with reject_parse_errors():
        index_repair.merge_with_repair(decode_batch(batch))


@serve(MERGE_ENTRIES)
def merge_entries(caller: Caller, batch: bytes) -> None:
    _reject_if_evicted(caller)
    with reject_parse_errors():
        index_repair.merge_with_repair(future_changes.acceptable_entries(decode_batch(batch)))


@serve(KNOWN_VERSIONS)
def known_versions(_: Caller, request: Versions) -> KnownVersions:
    """Return this node's reports on the values of a rejoining node."""
    with reject_parse_errors():
        keys = [(str(UUID(incarnation)), *rest) for incarnation, *rest in request["keys"]]
    return {"known": returned_members.report_known_versions(keys)}


@serve(READ_REGISTERS)
def read_registers(caller: Caller, query: RegisterQuery) -> ControlSnapshot:
    """Return registers and buckets; with `bucket`, only those about buckets of that name."""
    if query.get("bucket"):
        _require_vote()
    reader = cluster_selectors.member(caller.node_id)
    if reader is not None and not reader.is_member:
        # A node that was alone has not published its logins. The joining node will need them.
        copy_on_join.publish_people()
    return copy_on_join.control_snapshot(query.get("bucket", ""))


@serve(MERGE_REGISTERS)
def merge_registers(caller: Caller, snapshot: ControlSnapshot) -> None:
    _reject_if_evicted(caller)
    with reject_parse_errors():
        copy_on_join.merge_control_snapshot(future_changes.acceptable_settings(snapshot))


@serve(READ_KEY)
def read_key(_: Caller, request: KeyRequest) -> bytes:
    _require_vote()
    bucket = storage_selectors.find_bucket(request["bucket"])
    return quorum_reads.encode_key_response(bucket, request["key"], request["digest"])


@serve(CLAIM_KEY)
def claim_key(_: Caller, claim: ClaimRequest) -> bool:
    _require_vote()
    database.answer_without_sync()
    return key_claims.grant(claim)


@serve(RELEASE_KEY)
def release_key(_: Caller, claim: ClaimRequest) -> None:
    database.answer_without_sync()
    key_claims.claims.release(claim["bucket"], claim["key"], claim["token"])
