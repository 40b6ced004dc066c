"""Claims on keys, by which conditional writes at different nodes are decided one after the other.

A writer needs the claims of a majority, or in `async` mode those of all members that are up. A
claim is a lease of a few seconds in the memory of the node that granted it, which forgets it on a
restart.
"""

import contextlib
import random
import secrets
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial

from cluster import selectors as cluster_selectors
from cluster.errors import PeerError
from cluster.rpc import Peer, call, call_many, start_calls
from replication.log.errors import KeyClaimed, ReadRefused
from replication.log.member_endpoints import CLAIM_KEY, RELEASE_KEY, ClaimRequest
from replication.log.status import member_progress
from replication.log.visibility import change_notes, latest_changes, promise_table
from replication.log.visibility.promise_requests import READ_WAIT_SECONDS
from replication.log.visibility.promise_table import Member
from replication.log.writes.quorum_reads import refresh_key, usable_peers
from rs3gw.common import clock, identity, process_state, shared_state
from rs3gw.storage.models import Bucket

CLAIM_WAIT_SECONDS_MAX = 3.0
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
    deadline = clock.monotonic() + ASYNC_CLAIM_SECONDS + CLAIM_WAIT_SECONDS_MAX
    try:
        # All nodes claim in the same order, so no two of them wait for each other.
        for node_id in sorted(attempts):
            _retry_until_granted(attempts[node_id], deadline)
        with _renewing(request, [member.client for member in asked.values()]):
            unfetched = answered.intersection(fetch())
            if not all(map(member_progress.is_evicted_or_removed, unfetched)):
                raise ReadRefused(latest_changes.STILL_FETCHING)
            yield
            change_notes.send_now()
    finally:
        claims.release(scope, key, token)
        start_calls(RELEASE_KEY, [(member.client, request) for member in asked.values()])


@contextlib.contextmanager
def _renewing(request: ClaimRequest, peers: Sequence[Peer]) -> Iterator[None]:
    """Keep a claim for as long as a slow disk or a large body delays its write."""
    is_done = threading.Event()

    def renew() -> None:
        while not is_done.wait(RENEW_SECONDS):
            start_calls(CLAIM_KEY, [(peer, request) for peer in peers])
            grant(request)

    threading.Thread(target=renew, name="claim", daemon=True).start()
    try:
        yield
    finally:
        is_done.set()


def grant(request: ClaimRequest) -> bool:
    """Return whether this node grants a claim."""
    seconds = min(request.get("seconds", CLAIM_SECONDS), CLAIM_SECONDS)
    return claims.grant(
        request["bucket"], request["key"], request["token"], clock.monotonic(), seconds
    )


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
    """
    # Names of buckets cannot contain "@".
    scope = f"{bucket.name}@{purpose}" if purpose else str(bucket.name)
    token = ""

    def attempt() -> bool:
        # A new token each time: the release after an attempt may arrive after the next claim.
        nonlocal token
        token = secrets.token_hex(12)
        return _claim_majority(scope, key, token)

    try:
        _retry_until_granted(attempt, clock.monotonic() + CLAIM_WAIT_SECONDS_MAX)
        request = ClaimRequest(bucket=scope, key=key, token=token)
        with contextlib.nullcontext() if purpose else _renewing(request, usable_peers()):
            refresh_key(bucket, key)
            yield
    finally:
        _release_claim(scope, key, token)


def _claim_majority(scope: str, key: str, token: str) -> bool:
    answers = _request_claim(scope, key, token)
    electorate = cluster_selectors.electorate()
    if electorate.is_reached(_granting_nodes(answers)):
        return True
    if not electorate.is_reached(answers):
        raise ReadRefused
    _release_claim(scope, key, token)
    return False


def _request_claim(scope: str, key: str, token: str) -> dict[str, bool]:
    """Request a claim from all members; return which granted it, this node included."""
    is_granted = claims.grant(scope, key, token, clock.monotonic())
    own = {identity.load().node_id: is_granted}
    electorate = cluster_selectors.electorate()
    answers = call_many(
        usable_peers(),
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
