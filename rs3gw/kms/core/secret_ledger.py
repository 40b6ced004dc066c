"""Decides when a node asks Vault for a secret, and who waits for the answer.

One request asks at a time for each secret, and a failure stays with that secret. Only when Vault is
away for two of its keys is it an outage: then one request asks in all, and the others get its error
at once.
"""

from enum import Enum, auto
from typing import NamedTuple

RETRY_SECONDS = 1.0
# How long other requests wait for the one that asks.
WAIT_SECONDS = 1.5
# After this time, the process that asks counts as gone.
ASK_SECONDS_MAX = 20.0
KEYS_OF_AN_OUTAGE = 2
SLOW = "Vault has not answered in time."
# The key in Vault, the ID of ours, and its version.
Name = tuple[str, str, str]


class Answer(NamedTuple):
    """A secret or the reason for its lack, and when Vault was asked."""

    at: float
    secret: bytes = b""
    problem: str = ""
    is_revoked: bool = False
    is_away: bool = False

    def __repr__(self) -> str:
        return f"Answer({self.problem!r})"


class Step(Enum):
    ASK = auto()
    WAIT = auto()


class Ledger:
    def __init__(self) -> None:
        self.clear()

    def clear(self) -> None:
        self._secrets: dict[Name, Answer] = {}
        self._failures: dict[Name, Answer] = {}
        self._asking_since: dict[Name, float] = {}
        # By the key in Vault, since its last answer.
        self._away: dict[str, Answer] = {}

    def next_step(self, name: Name, now: float, cache_seconds: float) -> Answer | Step:
        """Whoever gets `Step.ASK` must call `record`. Secrets are renewed at half their time."""
        known = self._valid(name, now, cache_seconds)
        if known and now - known.at < cache_seconds / 2:
            return known
        asking = {n: at for n, at in self._asking_since.items() if now - at < ASK_SECONDS_MAX}
        self._asking_since = asking
        if failure := self._expected_failure(name, now):
            return known or failure
        if name in asking:
            return known or Step.WAIT
        asking[name] = now
        return Step.ASK

    def record(self, name: Name, answer: Answer, cache_seconds: float) -> Answer:
        """Return the answer to use: unless it is revoked, a secret is valid for its whole time."""
        self._asking_since.pop(name, None)
        self._away = self._away | {name[0]: answer} if answer.is_away else {}
        if answer.secret:
            self._secrets[name] = answer
            self._failures.pop(name, None)
            return answer
        self._failures[name] = answer
        if answer.is_revoked:
            self._secrets.pop(name, None)
        return self._valid(name, answer.at, cache_seconds) or answer

    def forget_older(self, than: float) -> None:
        self._secrets = {name: one for name, one in self._secrets.items() if one.at > than}

    def _expected_failure(self, name: Name, now: float) -> Answer | None:
        asking, own = self._asking_since, self._failures.get(name)
        if own and (now - own.at < RETRY_SECONDS or (own.is_away and name in asking)):
            return own
        if len(self._away) >= KEYS_OF_AN_OUTAGE:
            last = max(self._away.values())
            if asking or now - last.at < RETRY_SECONDS:
                return last
        slow = {one[0] for one, at in asking.items() if now - at >= WAIT_SECONDS}
        if name[0] in slow or len(slow) >= KEYS_OF_AN_OUTAGE:
            return Answer(now, problem=SLOW)
        return None

    def _valid(self, name: Name, now: float, cache_seconds: float) -> Answer | None:
        known = self._secrets.get(name)
        return known if known and now - known.at < cache_seconds else None
