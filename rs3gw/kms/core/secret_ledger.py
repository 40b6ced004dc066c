"""Decides when a node asks Vault for a secret, and who waits for the answer.

One request asks at a time for each secret, and one in all while Vault is away. So an outage holds
up a single request, and the others get its error at once.
"""

from enum import Enum, auto
from typing import NamedTuple

RETRY_SECONDS = 1.0
# How long other requests wait for the one that asks.
WAIT_SECONDS = 1.5
# After this time, the process that asks counts as gone.
ASK_SECONDS_MAX = 20.0
SLOW = "Vault has not answered in time."


class Answer(NamedTuple):
    """A secret or the reason for its lack, and when Vault was asked."""

    at: float
    secret: bytes = b""
    problem: str = ""
    is_revoked: bool = False

    def __repr__(self) -> str:
        return f"Answer({self.problem!r})"


class Step(Enum):
    ASK = auto()
    WAIT = auto()


class Ledger:
    def __init__(self) -> None:
        self._answers: dict[str, Answer] = {}
        self._asking_since: dict[str, float] = {}
        self._outage: Answer | None = None

    def next_step(self, name: str, now: float, cache_seconds: float) -> Answer | Step:
        """Whoever gets `Step.ASK` must call `record`. Secrets are renewed at half their time."""
        known = self._valid(name, now, cache_seconds)
        if known and (known.is_revoked or now - known.at < cache_seconds / 2):
            return known
        asking = {n: at for n, at in self._asking_since.items() if now - at < ASK_SECONDS_MAX}
        self._asking_since = asking
        if self._outage and (asking or now - self._outage.at < RETRY_SECONDS):
            return known or self._outage
        if asking and now - min(asking.values()) >= WAIT_SECONDS:
            return known or Answer(now, problem=SLOW)
        if name in asking:
            return known or Step.WAIT
        asking[name] = now
        return Step.ASK

    def record(self, name: str, answer: Answer, cache_seconds: float) -> Answer:
        """Return the answer to use: during an outage, a secret stays valid for its whole time."""
        self._asking_since.pop(name, None)
        if answer.secret or answer.is_revoked:
            self._answers[name], self._outage = answer, None
            return answer
        self._outage = answer
        return self._valid(name, answer.at, cache_seconds) or answer

    def forget_older(self, than: float) -> None:
        self._answers = {name: one for name, one in self._answers.items() if one.at > than}

    def clear(self) -> None:
        self._answers, self._asking_since, self._outage = {}, {}, None

    def _valid(self, name: str, now: float, cache_seconds: float) -> Answer | None:
        known = self._answers.get(name)
        seconds = RETRY_SECONDS if known and known.is_revoked else cache_seconds
        return known if known and now - known.at < seconds else None
