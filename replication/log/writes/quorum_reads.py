"""Reads that ask a majority of the members, and conditional writes that lock a key at a majority.

A majority has every confirmed write, so asking one finds it. Changes that are missing here are
merged first. Changes that too few of the asked members have are sent to them before this node
answers, so later readers see no less.

Only one of two conditional writers can hold claims of a majority, so they decide one after the
other. A claim is a lease of a few seconds in the memory of the node that granted it, which forgets
it on a restart.
"""

import contextlib
import hashlib
import json
import random
import secrets
import threading
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from cluster import selectors as cluster_selectors
from cluster import transport
from cluster.core.node import NodeInfo
from cluster.rpc import call_many, start_calls
from replication.log import entry_conversion
from replication.log.core.batch_encoding import Batch, decode_batch, encode_batch
from replication.log.errors import KeyClaimed, ReadRefused
from replication.log.member_endpoints import (
    CLAIM_KEY,
    MERGE_KEY,
    READ_KEY,
    RELEASE_KEY,
    ClaimRequest,
    KeyRequest,
)
from replication.log.receiving import copy_on_join
from replication.log.sending import link_breakers
from replication.log.status.selectors import frontiers
from replication.log.writes.session_tokens import is_satisfied
from rs3gw.common import clock, identity, process_state, shared_state
from rs3gw.storage import key_heads, version_attributes
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket
from rs3gw.storage.version_attributes import VersionDot

VERSIONS_MAX = 100
CLAIM_WAIT_SECONDS_MAX = 3.0
TOKEN_WAIT_SECONDS_MAX = 0.5
TOKEN_POLL_SECONDS = 0.01
_EMPTY_BATCH = Batch(sender_node="", sender_region="", cluster_id="")
CLAIM_SECONDS = 15.0
CLAIMS_MAX = 100_000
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
    return decode_batch(data) if data else None


# None if the member has the same versions as this node.
DIFFERING_VERSIONS = READ_KEY.parsed_by(_decode_key_response)


def key_request(bucket: Bucket, key: str) -> KeyRequest:
    """Return the request for a key's versions, with the digest of the local ones."""
    return {"bucket": bucket.name, "key": key, "digest": _local_digest(bucket, key)}


def refresh_key(bucket: Bucket, key: str, *, is_enough: QuorumCheck | None = None) -> None:
    """Merge the versions of a key from a majority of the members into this node.

    Args:
        is_enough: Returns whether enough others have answered; None for a majority that includes
            this node.

    Raises:
        ReadRefused: Too few members answer.
    """
    is_enough = is_enough or _is_majority
    if is_enough({}):
        return
    request = key_request(bucket, key)
    answers = call_many(_usable_peers(), DIFFERING_VERSIONS, request, until=is_enough).answers
    if not is_enough(answers):
        raise ReadRefused
    differing = {node_id: batch for node_id, batch in answers.items() if batch is not None}
    if not differing:
        return
    for batch in differing.values():
        if batch.events:
            copy_on_join.merge_entries(batch)
    _read_repair(bucket, key, differing)


def _usable_peers() -> list[NodeInfo]:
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


@contextlib.contextmanager
def lock_key(bucket: Bucket, key: str, *, purpose: str = "") -> Iterator[None]:
    """Lock a key at a majority of the members, and bring this node up to date with them.

    Args:
        purpose: Claims of different purposes do not exclude each other; "" is that of conditional
            writes.

    Raises:
        KeyClaimed: Somebody else holds the key for too long.
        ReadRefused: Too few members answer.
    """
    token = secrets.token_hex(12)
    # Names of buckets cannot contain "@".
    scope = f"{bucket.name}@{purpose}" if purpose else str(bucket.name)
    try:
        _acquire_claim(scope, key, token)
        refresh_key(bucket, key)
        yield
    finally:
        _release_claim(scope, key, token)


def _acquire_claim(scope: str, key: str, token: str) -> None:
    deadline = clock.monotonic() + CLAIM_WAIT_SECONDS_MAX
    rng = random.Random()
    for attempt in range(100):
        answers = _request_claim(scope, key, token)
        electorate = cluster_selectors.electorate()
        if electorate.is_reached(_granting_nodes(answers)):
            return
        if not electorate.is_reached(answers):
            raise ReadRefused
        _release_claim(scope, key, token)
        if clock.monotonic() > deadline:
            break
        # A random pause, so that two nodes with half of the claims each do not collide again.
        clock.sleep(rng.uniform(0.002, 0.01) * min(2**attempt, 32))
    raise KeyClaimed


def _request_claim(scope: str, key: str, token: str) -> dict[str, bool]:
    """Request a claim from all members; return which granted it, this node included."""
    is_granted = claims.grant(scope, key, token, clock.monotonic())
    own = {identity.load().node_id: is_granted}
    electorate = cluster_selectors.electorate()
    answers = call_many(
        _usable_peers(),
        CLAIM_KEY,
        ClaimRequest(bucket=scope, key=key, token=token),
        until=lambda answers: electorate.is_reached(_granting_nodes({**own, **answers})),
    ).answers
    return {**own, **answers}


def _granting_nodes(answers: Mapping[str, bool]) -> list[str]:
    return [node_id for node_id, is_granted in answers.items() if is_granted]


def _release_claim(scope: str, key: str, token: str) -> None:
    claims.release(scope, key, token)
    request = ClaimRequest(bucket=scope, key=key, token=token)
    start_calls(RELEASE_KEY, [(node, request) for node in _usable_peers()])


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


@dataclass(frozen=True, slots=True)
class _Claim:
    token: str
    expires_at: float


class Claims:
    def __init__(self) -> None:
        self._claims: dict[tuple[str, str], _Claim] = {}
        self._lock = threading.Lock()

    def grant(self, bucket: str, key: str, token: str, now: float) -> bool:
        """Grant or renew a claim for `CLAIM_SECONDS`, unless another token holds one."""
        with self._lock:
            claim = self._claims.get((bucket, key))
            if claim is not None and claim.token != token and claim.expires_at > now:
                return False
            if len(self._claims) >= CLAIMS_MAX:
                self._claims = {k: c for k, c in self._claims.items() if c.expires_at > now}
            if len(self._claims) >= CLAIMS_MAX:
                return False
            self._claims[bucket, key] = _Claim(token, now + CLAIM_SECONDS)
            return True

    def release(self, bucket: str, key: str, token: str) -> None:
        """End a claim, if this token holds it."""
        with self._lock:
            claim = self._claims.get((bucket, key))
            if claim is not None and claim.token == token:
                del self._claims[bucket, key]

    def clear(self) -> None:
        with self._lock:
            self._claims.clear()


claims = process_state.resettable(shared_state.in_supervisor(__name__, Claims()))
