"""Reads that ask a majority of the members.

A majority has every confirmed write, so asking one finds it. Changes that are missing here are
merged first. Changes that too few of the asked members have are sent to them before this node
answers, so later readers see no less.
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

VERSIONS_MAX = 100
TOKEN_WAIT_SECONDS_MAX = 0.5
TOKEN_POLL_SECONDS = 0.01
STILL_JOINING = "This node is still joining its region. Retry in a moment, or ask another node."
_EMPTY_BATCH = Batch(sender_node="", sender_region="", cluster_id="")
# Returns whether the answers of these members are enough.
QuorumCheck = Callable[[Collection[str]], bool]


def local_versions(bucket: Bucket, key: str) -> list[Entry]:
    """Return all versions of a key on this node, deletes too, the newest first."""
    return key_heads.newest_entries_of_key(bucket.pk, key, VERSIONS_MAX)


def versions_batch(bucket: Bucket, key: str) -> Batch:
    """Return all versions of a key on this node as a batch, the newest first."""
    return copy_on_join.batch_from_entries(local_versions(bucket, key))


def versions_digest(batch: Batch) -> str:
    """Return a digest that is equal on two nodes with the same versions of a key."""
    versions = [
        [event.actor, event.seq, event.version_id, event.payload.get("changes", [])]
        for event in batch.events
    ]
    return _digest(versions)


def _local_digest(bucket: Bucket, key: str) -> str:
    """Return the digest of `versions_batch` without reading whole entries, which is slow."""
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
    """Encode this node's versions of a key; b"" if the requesting node has the same."""
    if bucket is not None and _local_digest(bucket, key) == known_digest:
        return b""
    batch = _EMPTY_BATCH if bucket is None else versions_batch(bucket, key)
    return b"" if versions_digest(batch) == known_digest else encode_batch(batch)


def _decode_key_response(data: bytes) -> Batch | None:
    if not data:
        return None
    batch = decode_batch(data)
    if len(future_changes.acceptable_entries(batch).events) < len(batch.events):
        # Without these versions the answer could be stale, so it does not count.
        raise transport.PeerError("The node has versions from a clock that is ahead of this one.")
    return batch


# None if the member has the same versions as this node.
DIFFERING_VERSIONS = READ_KEY.parsed_by(_decode_key_response)


def key_request(bucket: Bucket, key: str) -> KeyRequest:
    """Return the request for a key's versions, with the digest of the local ones."""
    return {"bucket": bucket.name, "key": key, "digest": _local_digest(bucket, key)}


def refresh_key(bucket: Bucket, key: str, *, is_enough: QuorumCheck | None = None) -> None:
    """Merge the versions of a key from a majority of the members, and repair those members.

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
    """Return the newest timestamp of a bucket's setting at the other members of a majority.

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
    """Keep a joining node from serving or spreading what only it has: that may be long deleted."""
    known = {(event.actor, event.seq) for batch in theirs for event in batch.events}
    if any((entry.actor, entry.seq) not in known for entry in local_versions(bucket, key)):
        raise ReadRefused(STILL_JOINING)


def usable_peers() -> list[NodeInfo]:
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
    """Wait a moment for the changes of a session token; return whether they are applied here."""
    deadline = clock.monotonic() + TOKEN_WAIT_SECONDS_MAX
    while not is_satisfied(token, frontiers()):
        if clock.monotonic() > deadline:
            return False
        clock.sleep(TOKEN_POLL_SECONDS)
    return True


def refresh_from_all_members(bucket: Bucket, key: str) -> None:
    """Query every reachable member for a key that this node may not have yet."""
    reachable = [node for node in cluster_selectors.routable() if not node.is_self]
    with contextlib.suppress(ReadRefused, transport.PeerError):
        refresh_key(bucket, key, is_enough=lambda answers: len(answers) >= len(reachable))
