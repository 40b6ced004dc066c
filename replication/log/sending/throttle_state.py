"""Stores for the bandwidth limit state that the processes of a node share."""

import contextlib
import json
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Protocol

from django.conf import settings

from replication.log.core.bandwidth_shares import (
    LimitState,
    LimitStates,
    Tickets,
    Traffic,
    TrafficAccount,
)
from rs3gw.common import clock, identity, shared_state, trusted_authorities
from rs3gw.common.environment.broker_url import PIPES

KEEP_SECONDS = 3600
SOCKET_TIMEOUT_SECONDS = 0.5
CONFLICTS_MAX = 20
SOCKET_SCHEME = "redis+socket://"
ERRORS = (OSError, ValueError)
Change = Callable[[LimitStates], tuple[LimitStates, Tickets]]


class Store(Protocol):
    """Both methods raise one of `ERRORS` if the store cannot be used."""

    def read(self, names: Sequence[str]) -> LimitStates: ...

    def change(self, names: Sequence[str], change: Change) -> Tickets:
        """Change the state of limits in one transaction."""


def store_for_broker(broker_url: str) -> Store | None:
    """Return the store that goes with a broker, None if it has none."""
    if broker_url == PIPES:
        return FileStore(settings.RS3GW_DATA_DIR / "run" / "limits.json")
    if not broker_url.startswith("redis"):
        return None
    import redis

    if broker_url.startswith(SOCKET_SCHEME):
        url = "unix://" + broker_url.removeprefix(SOCKET_SCHEME).partition("?")[0]
    else:
        url = trusted_authorities.redis_url(broker_url.partition(";redis")[0])
    # Unlike `Redis()`, this client does not retry for seconds while all transfers wait.
    client = redis.Redis.from_url(
        url, socket_timeout=SOCKET_TIMEOUT_SECONDS, socket_connect_timeout=SOCKET_TIMEOUT_SECONDS
    )
    return RedisStore(client)


@contextlib.contextmanager
def _redis_errors_as_os_errors() -> Iterator[None]:
    # Imported on first use: it takes 6 MiB, and few nodes have a bandwidth limit.
    import redis

    try:
        yield
    except redis.RedisError as error:
        raise OSError(str(error)) from error


class RedisStore:
    def __init__(self, client: Any) -> None:
        self._client = client

    def read(self, names: Sequence[str]) -> LimitStates:
        with _redis_errors_as_os_errors():
            return self._read(self._client, names)

    def change(self, names: Sequence[str], change: Change) -> Tickets:
        from redis import WatchError

        with _redis_errors_as_os_errors(), self._client.pipeline() as pipe:
            for _ in range(CONFLICTS_MAX):
                try:
                    pipe.watch(*map(self._key, names))
                    levels, tickets = change(self._read(pipe, names))
                    pipe.multi()
                    for name in levels:
                        pipe.set(self._key(name), _encode(levels[name]), ex=KEEP_SECONDS)
                    pipe.execute()
                except WatchError:
                    continue
                return tickets
        raise OSError("too many processes change the same limit at once")

    def _read(self, client: Any, names: Sequence[str]) -> LimitStates:
        texts = client.mget([self._key(name) for name in names])
        return {name: _decode(text) for name, text in zip(names, texts, strict=True) if text}

    def _key(self, name: str) -> str:
        return f"rs3gw:{identity.load().node_id}:limit:{name}"


class FileStore:
    """A small file under a lock. It is never synced: if it is lost, counting starts again."""

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(mode=0o700, exist_ok=True)
        self._path = path

    def read(self, names: Sequence[str]) -> LimitStates:
        with shared_state.locked(self._path):
            return self._read()

    def change(self, names: Sequence[str], change: Change) -> Tickets:
        with shared_state.locked(self._path), self._path.open("r+") as file:
            levels, tickets = change(self._read())
            # Overwritten in place: ext4 flushes a file that is emptied and written again.
            file.write(json.dumps({name: _encode(level) for name, level in levels.items()}))
            file.truncate()
            return tickets

    def _read(self) -> LimitStates:
        levels = {}
        # The file is empty at first, and may be cut off after a crash.
        with contextlib.suppress(ValueError):
            texts = json.loads(self._path.read_bytes())
            levels = {name: _decode(text) for name, text in texts.items()}
        # The monotonic clock starts again with the machine, so older times can lie in the future.
        now = clock.monotonic()
        return {n: kept for n, kept in levels.items() if 0 <= now - kept.updated_at < KEEP_SECONDS}


def _encode(level: LimitState) -> str:
    accounts = {str(t): [account.paid, account.owed] for t, account in level.accounts.items()}
    return json.dumps([level.saved_bytes, level.updated_at, accounts])


def _decode(text: str | bytes) -> LimitState:
    saved_bytes, updated_at, accounts = json.loads(text)
    return LimitState(
        saved_bytes=saved_bytes,
        updated_at=updated_at,
        accounts={Traffic(name): TrafficAccount(*numbers) for name, numbers in accounts.items()},
    )
