"""Brings this node's versions of a key up to date from a majority of the region's nodes.

A write in the mode `quorum` is confirmed only when a majority of the members (the nodes of the
region) have it. Any two majorities overlap, so a read that asks a majority finds every confirmed
write. Versions that are missing here are merged into this node's index first. Versions that the
asked members lack are sent to them before this node answers (read repair), so that later readers
see no less.

A request carries a digest of this node's versions, and a member with the same versions answers with
an empty body. A version is identified by its writer (`actor`) and sequence number (`seq`).
"""

import contextlib
import hashlib
import json
from collections.abc import Callable, Collection, Mapping
from typing import Any

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.rpc import call_many
from replication.log import entry_conversion
from replication.log.core.batch_encoding import Batch, decode_batch, encode_batch
from replication.log.errors import ReadRefused
from replication.log.member_endpoints import (
    MERGE_KEY,
    QUICK_SECONDS,
    READ_KEY,
    READ_REGISTERS,
    ControlSnapshot,
    KeyRequest,
    RegisterQuery,
)
from replication.log.receiving import copy_on_join, future_changes
from replication.log.sending import link_breakers
from replication.log.status.selectors import frontiers
from replication.log.writes.session_tokens import is_satisfied
from rs3gw.common import clock, identity
from rs3gw.storage import key_heads, version_attributes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

# Only this many of a key's newest versions are compared and exchanged.
VERSIONS_MAX = 100
# How many seconds `wait_for_token` waits at most, and how often it checks.
TOKEN_WAIT_SECONDS_MAX = 0.5
TOKEN_POLL_SECONDS = 0.01
STILL_JOINING = "This node is still joining its region. Retry in a moment, or ask another node."
_EMPTY_BATCH = Batch(sender_node="", sender_region="", cluster_id="")
# Returns whether the answers of these members are enough.
QuorumCheck = Callable[[Collection[str]], bool]


def local_versions(bucket: Bucket, key: str) -> list[Entry]:
    """Return this node's newest versions of a key, including deletes, the newest first."""
    return key_heads.newest_entries_of_key(bucket.pk, key, VERSIONS_MAX)


def versions_batch(bucket: Bucket, key: str) -> Batch:
    """Return `local_versions` as a batch of events, the form in which nodes exchange them."""
    return copy_on_join.batch_from_entries(local_versions(bucket, key))


def versions_digest(batch: Batch) -> str:
    """Return a digest that is equal on two nodes with the same versions of a key."""
    versions = [
        [event.actor, event.seq, event.version_id, event.payload.get("changes", [])]
        for event in batch.events
    ]
    return _digest(versions)


def _local_digest(bucket: Bucket, key: str) -> str:
    """Return the digest of `versions_batch`, computed without the slow reading of whole entries."""
    values = key_heads.newest_values(bucket.pk, key, VERSIONS_MAX)
    changed = version_attributes.dots_with_attributes((one.actor, one.seq) for one in values)

    def changes(actor: int, seq: int) -> list[list[Any]]:
        found = version_attributes.read(VersionDot(actor, seq), with_tier=True)
        return entry_conversion.attributes_to_json(found)

    return _digest(
        [
            [actor, seq, version_id, changes(actor, seq) if (actor, seq) in changed else []]
            for _, actor, seq, _, version_id in values
        ]
    )


def _digest(versions: list[list[Any]]) -> str:
    return hashlib.sha256(json.dumps(sorted(versions), sort_keys=True).encode()).hexdigest()[:32]


def encode_key_response(bucket: Bucket | None, key: str, known_digest: str) -> bytes:
    """Encode this node's versions of a key for a member; b"" if they match the member's digest."""
    if bucket is not None and _local_digest(bucket, key) == known_digest:
        return b""
    batch = _EMPTY_BATCH if bucket is None else versions_batch(bucket, key)
    return b"" if versions_digest(batch) == known_digest else encode_batch(batch)


def _decode_key_response(data: bytes) -> Batch | None:
    """Decode a member's versions of a key. None means that they are the same as this node's."""
    if not data:
        return None
    batch = decode_batch(data)
    if len(future_changes.acceptable_entries(batch).events) < len(batch.events):
        # Without these versions the answer could be stale, so it does not count.
        raise transport.PeerError("The node has versions from a clock that is ahead of this one.")
    return batch


# The endpoint that reads a key at a member. Its answer is None if the versions are the same here.
DIFFERING_VERSIONS = READ_KEY.parsed_by(_decode_key_response)


def key_request(bucket: Bucket, key: str) -> KeyRequest:
    """Return the request for a key's versions, with the digest of the local ones."""
    return {"bucket": bucket.name, "key": key, "digest": _local_digest(bucket, key)}


def refresh_key(bucket: Bucket, key: str, *, is_enough: QuorumCheck | None = None) -> None:
    """Merge a key's versions from a majority of the members, and send them what they lack.

    Args:
        is_enough: Returns whether enough others have answered; None for a majority that includes
            this node.

    Raises:
        ReadRefused: Too few members answer.
    """
    answers = merge_key(bucket, key, is_enough=is_enough)
    differing = {node_id: batch for node_id, batch in answers.items() if batch is not None}
    if not differing:
        return
    if len(differing) == len(answers) and not cluster_selectors.has_vote():
        _require_known_versions(bucket, key, differing.values())
    _read_repair(bucket, key, differing)


def merge_key(
    bucket: Bucket,
    key: str,
    *,
    is_enough: QuorumCheck | None = None,
    timeout_seconds: float = QUICK_SECONDS,
) -> Mapping[str, Batch | None]:
    """Merge the versions of a key from a majority of the members into this node.

    Args:
        is_enough: As in `refresh_key`.

    Returns:
        The versions of each member that has answered; None if they were the same as here.

    Raises:
        ReadRefused: Too few members answer.
    """
    is_enough = is_enough or _is_majority
    if is_enough({}):
        return {}
    request = key_request(bucket, key)
    answers = call_many(
        usable_peers(),
        DIFFERING_VERSIONS,
        request,
        until=is_enough,
        timeout_seconds=timeout_seconds,
    ).answers
    if not is_enough(answers):
        raise ReadRefused
    for batch in answers.values():
        if batch is not None and batch.events:
            copy_on_join.merge_entries(batch)
    return answers


def newest_setting_hlc(bucket: Bucket, name: str) -> int | None:
    """Ask a majority for a bucket's setting, and return the newest timestamp at the other members.

    Returns:
        0 if none of them has the setting; None if too few members answer.
    """

    def read_hlc(snapshot: ControlSnapshot) -> int:
        found = (int(one["hlc"]) for one in snapshot["registers"] if one["name"] == name)
        newest = max(found, default=0)
        if newest > future_changes.newest_hlc():
            raise transport.PeerError("The node has a setting from a clock that is ahead.")
        return newest

    endpoint, query = READ_REGISTERS.parsed_by(read_hlc), RegisterQuery(bucket=bucket.name)
    answers = call_many(
        usable_peers(), endpoint, query, until=_is_majority, timeout_seconds=QUICK_SECONDS
    ).answers
    return max(answers.values(), default=0) if _is_majority(answers) else None


def _require_known_versions(bucket: Bucket, key: str, theirs: Collection[Batch]) -> None:
    """Raise `ReadRefused` if this joining node has a version that none of the members has.

    The region may have deleted that version long ago, so it must be neither served nor spread.
    """
    known = {(event.actor, event.seq) for batch in theirs for event in batch.events}
    if any((entry.actor, entry.seq) not in known for entry in local_versions(bucket, key)):
        raise ReadRefused(STILL_JOINING)


def usable_peers() -> list[NodeInfo]:
    """Return the other members, without those whose link is currently known to fail."""
    return link_breakers.usable_members(cluster_selectors.registered_peers())


def _is_majority(answers: Collection[str]) -> bool:
    """Return whether these members are a majority, with this node if it has a vote."""
    own = [identity.load().node_id] if cluster_selectors.has_vote() else []
    return cluster_selectors.electorate().is_reached([*own, *answers])


def _read_repair(bucket: Bucket, key: str, differing: Mapping[str, Batch]) -> None:
    """Send the queried members the versions that they lack, before the read returns."""
    batch = versions_batch(bucket, key)
    digest, data = versions_digest(batch), encode_batch(batch)
    lacking = [node_id for node_id, other in differing.items() if versions_digest(other) != digest]
    members = [n for n in cluster_selectors.registered_peers() if n.node_id in lacking]
    confirmed = call_many(link_breakers.usable_members(members), MERGE_KEY, data).answers
    if len(confirmed) < len(members):
        raise ReadRefused


def wait_for_token(token: Mapping[int, int]) -> bool:
    """Wait briefly until the changes in a client's session token are applied on this node.

    The token has a sequence number for each writer. The result is False if the wait timed out.
    """
    deadline = clock.monotonic() + TOKEN_WAIT_SECONDS_MAX
    while not is_satisfied(token, frontiers()):
        if clock.monotonic() > deadline:
            return False
        clock.sleep(TOKEN_POLL_SECONDS)
    return True


def refresh_from_all_members(bucket: Bucket, key: str) -> None:
    """Refresh a key from every reachable member, and ignore failures."""
    reachable = [node for node in cluster_selectors.routable() if not node.is_self]
    with contextlib.suppress(ReadRefused, transport.PeerError):
        refresh_key(bucket, key, is_enough=lambda answers: len(answers) >= len(reachable))
