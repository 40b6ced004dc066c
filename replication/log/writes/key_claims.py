"""Claims on keys, by which conditional writes at different nodes are decided one after the other.

A writer needs the claims of a majority, or in `async` mode those of all members that are up. A
claim is a lease of a few seconds in the memory of the node that granted it, which forgets it on a
restart. So a writer relies on a majority's claims only for `TRUSTED_SECONDS` after it last renewed
them, and for that long after its start a node grants only renewals.
"""

import contextlib
import math
import random
import secrets
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from cluster import selectors as cluster_selectors
from cluster.core.voting_sets import Electorate
from cluster.errors import PeerError
from cluster.rpc import Peer, call, call_many, start_calls
from cluster.transport import PeerClient
from replication.log.errors import ClaimLapsed, KeyClaimed, ReadRefused
from replication.log.member_endpoints import CLAIM_KEY, RELEASE_KEY, ClaimRequest
from replication.log.status import member_progress
from replication.log.visibility import change_notes, latest_changes, promise_table
from replication.log.visibility.promise_requests import READ_WAIT_SECONDS
from replication.log.visibility.promise_table import Member
from replication.log.writes.quorum_reads import refresh_key, usable_peers
from rs3gw.common import clock, identity, process_state, shared_state
from rs3gw.storage.models import Bucket

TRUSTED_SECONDS = 5.0
# Long enough for a region whose nodes have all just started.
CLAIM_WAIT_SECONDS_MAX = TRUSTED_SECONDS
CLAIM_SECONDS = 15.0
# An `async` write waits out the claim of a node that has died, so that claim is short.
ASYNC_CLAIM_SECONDS = 5
RENEW_SECONDS = 1.5
CLAIMS_MAX = 100_000


def lock_key_at_live_members(bucket: Bucket, key: str) -> contextlib.AbstractContextManager[None]:
    """Lock a key for a client at the members that are up, and fetch their changes of it.

    Raises:
        KeyClaimed: Others hold the key for too long.
        ReadRefused: A member is up, but its changes of the key cannot be fetched.
    """
    return _lock_at_live_members(
        bucket.name, key, partial(latest_changes.fetch_key, bucket.name, key)
    )


def lock_settings_at_live_members(name: str) -> contextlib.AbstractContextManager[None]:
    """Do the same for registers that a client reads and writes back; `name` stands for them."""
    return _lock_at_live_members(
        "@settings", name, partial(latest_changes.fetch_settings, is_read=True)
    )


@contextlib.contextmanager
def _lock_at_live_members(
    scope: str, key: str, fetch: Callable[[], Sequence[str]]
) -> Iterator[None]:
    if not change_notes.is_client_request() or not promise_table.members():
        yield
        return
    # This waits for all silent members at once.
    fetch()
    members, token = promise_table.members(), secrets.token_hex(12)
    request = ClaimRequest(bucket=scope, key=key, token=token, seconds=ASYNC_CLAIM_SECONDS)
    asked: dict[str, Member] = {}
    answered: set[str] = set()

    def claim_at(member: Member) -> bool:
        if member.is_up(clock.monotonic(), READ_WAIT_SECONDS):
            asked[member.node.node_id] = member
            with contextlib.suppress(PeerError):
                is_granted = call(
                    member.client, CLAIM_KEY, request, timeout_seconds=READ_WAIT_SECONDS
                )
                answered.add(member.node.node_id)
                return is_granted
        return True

    attempts = {member.node.node_id: partial(claim_at, member) for member in members}
    attempts[identity.load().node_id] = partial(grant, request)
    deadline = clock.monotonic() + ASYNC_CLAIM_SECONDS + 2 * RENEW_SECONDS
    try:
        # All nodes claim in the same order, so no two of them wait for each other.
        for node_id in sorted(attempts):
            _retry_until_granted(attempts[node_id], deadline)
        with _renewing(partial(_renew_at, [member.client for member in asked.values()], request)):
            unfetched = answered.intersection(fetch())
            if not all(map(member_progress.is_evicted_or_removed, unfetched)):
                raise ReadRefused(latest_changes.STILL_FETCHING)
            yield
            change_notes.send_now()
    finally:
        claims.release(scope, key, token)
        start_calls(RELEASE_KEY, [(member.client, request) for member in asked.values()])


def _renew_at(peers: Sequence[Peer], request: ClaimRequest) -> None:
    start_calls(CLAIM_KEY, [(peer, request) for peer in peers])
    grant(request)


@contextlib.contextmanager
def _renewing(renew: Callable[[], None]) -> Iterator[None]:
    """Keep a claim for as long as a slow disk or a large body delays its write."""
    is_done = threading.Event()

    def run() -> None:
        while not is_done.wait(RENEW_SECONDS):
            renew()

    threading.Thread(target=run, name="claim", daemon=True).start()
    try:
        yield
    finally:
        is_done.set()


def grant(request: ClaimRequest) -> bool:
    """Return whether this node grants a claim."""
    now, seconds = clock.monotonic(), min(request.get("seconds", CLAIM_SECONDS), CLAIM_SECONDS)
    # Claims of `async` writes, and those with a purpose, promise nothing across a restart.
    is_exempt = request.get("is_renewal") or "seconds" in request or "@" in request["bucket"]
    if _start.is_recent(now) and not is_exempt and cluster_selectors.registered_peers():
        return False
    return claims.grant(request["bucket"], request["key"], request["token"], now, seconds)


class _Start:
    """The time at which this node started, and so forgot all claims. Web processes inherit it."""

    def __init__(self) -> None:
        self.at = clock.monotonic()

    def is_recent(self, now: float) -> bool:
        return 0 <= now - self.at < TRUSTED_SECONDS

    def clear(self) -> None:
        self.at = -math.inf


_start = process_state.resettable(_Start())


class _Lease:
    """The claims that a majority has granted a conditional write, and how long they are trusted."""

    def __init__(self, request: ClaimRequest, asked_at: float) -> None:
        self._renewal: ClaimRequest = {**request, "is_renewal": True}
        self._electorate = cluster_selectors.electorate()
        self._peers = [
            PeerClient(node.address, node_id=node.node_id, waits_for_sync=False, level=node.level)
            for node in cluster_selectors.registered_peers()
        ]
        self._trusted_until = asked_at + TRUSTED_SECONDS if self._peers else math.inf

    def is_held(self) -> bool:
        return clock.monotonic() < self._trusted_until

    def renew(self) -> None:
        asked_at = clock.monotonic()
        answers = _request_claim(self._renewal, self._peers, self._electorate)
        # After a gap, another writer may have had the key.
        if self._electorate.is_reached(_granting_nodes(answers)) and self.is_held():
            self._trusted_until = max(self._trusted_until, asked_at + TRUSTED_SECONDS)


def _retry_until_granted(attempt: Callable[[], bool], deadline: float) -> None:
    rng, factor = random.Random(), 1
    while not attempt():
        if clock.monotonic() > deadline:
            raise KeyClaimed
        # A random pause, so that two nodes with half of the claims each do not collide again.
        clock.sleep(rng.uniform(0.002, 0.01) * factor)
        factor = min(2 * factor, 32)


@contextlib.contextmanager
def lock_key(bucket: Bucket, key: str, *, purpose: str = "") -> Iterator[None]:
    """Lock a key at a majority of the members, and bring this node up to date with them.

    Args:
        purpose: Claims of different purposes do not exclude each other; "" is that of conditional
            writes, and is renewed while it is held.

    Raises:
        KeyClaimed: Somebody else holds the key for too long.
        ReadRefused: Too few members answer.
        ClaimLapsed: The block has run, but another conditional write may have run beside it.
    """
    # Names of buckets cannot contain "@".
    scope = f"{bucket.name}@{purpose}" if purpose else str(bucket.name)
    token, asked_at = "", 0.0

    def attempt() -> bool:
        # A new token each time: the release after an attempt may arrive after the next claim.
        nonlocal token, asked_at
        token, asked_at = secrets.token_hex(12), clock.monotonic()
        return _claim_majority(scope, key, token)

    try:
        _retry_until_granted(attempt, clock.monotonic() + CLAIM_WAIT_SECONDS_MAX)
        if purpose:
            refresh_key(bucket, key)
            yield
            return
        lease = _Lease(ClaimRequest(bucket=scope, key=key, token=token), asked_at)
        with _renewing(lease.renew):
            refresh_key(bucket, key)
            if not lease.is_held():
                raise KeyClaimed
            yield
            if not lease.is_held():
                raise ClaimLapsed
    finally:
        _release_claim(scope, key, token)


def _claim_majority(scope: str, key: str, token: str) -> bool:
    electorate = cluster_selectors.electorate()
    request = ClaimRequest(bucket=scope, key=key, token=token)
    answers = _request_claim(request, usable_peers(), electorate)
    if electorate.is_reached(_granting_nodes(answers)):
        return True
    if not electorate.is_reached(answers):
        raise ReadRefused
    _release_claim(scope, key, token)
    return False


def _request_claim(
    request: ClaimRequest, peers: Sequence[Peer], electorate: Electorate
) -> dict[str, bool]:
    """Request a claim from all members; return which granted it, this node included."""
    own = {identity.load().node_id: grant(request)}
    answers = call_many(
        peers,
        CLAIM_KEY,
        request,
        until=lambda answers: electorate.is_reached(_granting_nodes({**own, **answers})),
    ).answers
    return {**own, **answers}


def _granting_nodes(answers: Mapping[str, bool]) -> list[str]:
    return [node_id for node_id, is_granted in answers.items() if is_granted]


def _release_claim(scope: str, key: str, token: str) -> None:
    claims.release(scope, key, token)
    request = ClaimRequest(bucket=scope, key=key, token=token)
    # Keep trying for as long as the claim would block the key, so that the release outlasts a short
    # network cut.
    releases = [(node, request) for node in usable_peers()]
    start_calls(RELEASE_KEY, releases, timeout_seconds=CLAIM_SECONDS)


@dataclass(frozen=True, slots=True)
class _Claim:
    token: str
    expires_at: float


class Claims:
    def __init__(self) -> None:
        self._claims: dict[tuple[str, str], _Claim] = {}
        self._lock = threading.Lock()

    def grant(
        self, bucket: str, key: str, token: str, now: float, seconds: float = CLAIM_SECONDS
    ) -> bool:
        """Grant or renew a claim, unless another token holds one."""
        with self._lock:
            claim = self._claims.get((bucket, key))
            if claim is not None and claim.token != token and claim.expires_at > now:
                return False
            if len(self._claims) >= CLAIMS_MAX:
                self._claims = {k: c for k, c in self._claims.items() if c.expires_at > now}
            if len(self._claims) >= CLAIMS_MAX:
                return False
            self._claims[bucket, key] = _Claim(token, now + seconds)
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
