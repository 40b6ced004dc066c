"""Remembers in this process whether the last request to each peer was answered, and how fast.

A peer is failing from a request that it did not answer until its next response. A refusal or a
broken response is a response. Peers are named by their node id, or else by their address.
"""

import math
import threading
from dataclasses import replace

from cluster.core.peer_health import PeerHealth
from rs3gw.common import clock, process_state

PEERS_MAX = 10_000
_health_by_peer: dict[str, PeerHealth] = {}
_lock = threading.Lock()


def record_response(name: str, latency_seconds: float | None = None) -> None:
    """End a peer's failure. Only reads of bodies pass a latency, so that values are comparable."""
    if latency_seconds is None and not has_failed(name):
        return
    with _lock:
        old = _health_by_peer.get(name, PeerHealth())
        if latency_seconds is None:
            _health_by_peer[name] = replace(old, failures=0)
        else:
            _health_by_peer[name] = old.after_response(latency_seconds)


def record_failure(name: str, *, timeout_seconds: float = math.inf) -> None:
    """Record a failure. A timeout says nothing about requests that would have waited longer."""
    with _lock:
        if len(_health_by_peer) >= PEERS_MAX:
            _health_by_peer.clear()
        old = _health_by_peer.get(name, PeerHealth())
        _health_by_peer[name] = old.after_failure(clock.monotonic(), timeout_seconds)


def has_failed(name: str) -> bool:
    """Return whether the last request to a peer failed, however long ago."""
    return name in _health_by_peer and _health_by_peer.get(name, PeerHealth()).failures > 0


def is_failing(name: str, *, within_seconds: float, timeout_seconds: float = 0.0) -> bool:
    """Return whether a peer has just failed in a way that a request with this timeout would too."""
    health = _health_by_peer.get(name)
    return health is not None and health.is_failing(
        clock.monotonic(), within_seconds, timeout_seconds
    )


def claim_attempt(name: str, *, skip_seconds: float) -> bool:
    """Return whether to try a peer; one that is failing gets one attempt in `skip_seconds`."""
    with _lock:
        if is_failing(name, within_seconds=skip_seconds):
            return False
        if has_failed(name):
            _health_by_peer[name] = replace(_health_by_peer[name], failed_at=clock.monotonic())
        return True


def snapshot() -> dict[str, PeerHealth]:
    with _lock:
        return dict(_health_by_peer)


@process_state.on_reset
def clear() -> None:
    with _lock:
        _health_by_peer.clear()
