"""Keeps the secrets that Vault has unwrapped in memory, for RS3GW_VAULT_CACHE.

The web processes share them through their supervisor, so more of them make no more calls.
"""

import threading
from collections.abc import Callable

from django.conf import settings

from rs3gw.common import clock, process_state, shared_state
from rs3gw.common.crypto.named_keys import KeyUnavailable
from rs3gw.kms.core.secret_ledger import Answer, Ledger, Name, Step
from rs3gw.kms.vault_http import VaultAway, VaultRefused

POLL_SECONDS = 0.01


class _SharedLedger(Ledger):
    """The supervisor's own threads call it too."""

    _lock = threading.Lock()

    def next_step(self, name: Name, now: float, cache_seconds: float) -> Answer | Step:
        with self._lock:
            return super().next_step(name, now, cache_seconds)

    def record(self, name: Name, answer: Answer, cache_seconds: float) -> Answer:
        with self._lock:
            return super().record(name, answer, cache_seconds)

    def forget_older(self, than: float) -> None:
        with self._lock:
            super().forget_older(than)


_ledger = process_state.resettable(shared_state.in_supervisor(__name__, _SharedLedger()))
_of_this_process: dict[Name, Answer] = process_state.resettable({})
_is_sweeping = threading.Lock()


def get(name: Name, fetch: Callable[[], bytes]) -> Answer:
    seconds, known = settings.RS3GW_VAULT_CACHE_SECONDS, _of_this_process.get(name)
    if known and clock.monotonic() - known.at < seconds / 2:
        return known
    while (step := _ledger.next_step(name, clock.monotonic(), seconds)) is Step.WAIT:
        clock.sleep(POLL_SECONDS)
    answer = step if isinstance(step, Answer) else _ledger.record(name, _ask(fetch), seconds)
    if answer.secret:
        _of_this_process[name] = answer
        _sweep_later()
    return answer


def _ask(fetch: Callable[[], bytes]) -> Answer:
    try:
        return Answer(clock.monotonic(), fetch())
    except (VaultRefused, KeyUnavailable) as error:
        is_revoked, is_away = isinstance(error, VaultRefused), isinstance(error, VaultAway)
        return Answer(clock.monotonic(), b"", error.message, is_revoked, is_away)


def _sweep_later() -> None:
    if _of_this_process and _is_sweeping.acquire(blocking=False):
        timer = threading.Timer(settings.RS3GW_VAULT_CACHE_SECONDS / 4, _sweep)
        timer.daemon = True
        timer.start()


def _sweep() -> None:
    """Drop the secrets whose time has passed, also when no request comes."""
    try:
        oldest = clock.monotonic() - settings.RS3GW_VAULT_CACHE_SECONDS
        for name, answer in list(_of_this_process.items()):
            if answer.at <= oldest:
                _of_this_process.pop(name, None)
        _ledger.forget_older(oldest)
    finally:
        _is_sweeping.release()
    _sweep_later()
