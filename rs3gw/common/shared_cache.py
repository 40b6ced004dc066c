"""Django's cache, shared by all web processes: it counts failed logins and used one-time codes."""

from typing import Any

from django.core.cache.backends.base import DEFAULT_TIMEOUT, BaseCache
from django.core.cache.backends.locmem import LocMemCache

from rs3gw.common import process_state, shared_state

_cache = process_state.resettable(
    shared_state.in_supervisor(
        __name__, LocMemCache("shared", {"OPTIONS": {"MAX_ENTRIES": 10_000}})
    )
)


class SharedCache(BaseCache):
    def __init__(self, location: str, params: dict[str, Any]) -> None:
        super().__init__(params)

    def _seconds(self, timeout: Any) -> Any:
        # Django's marker objects lose their identity on the way to another process.
        return self.default_timeout if timeout is DEFAULT_TIMEOUT else timeout

    def get(self, key: str, default: Any = None, version: int | None = None) -> Any:
        return _cache.get_many([key], version).get(key, default)

    def add(
        self, key: str, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None
    ) -> bool:
        return _cache.add(key, value, self._seconds(timeout), version)

    def set(
        self, key: str, value: Any, timeout: Any = DEFAULT_TIMEOUT, version: int | None = None
    ) -> None:
        _cache.set(key, value, self._seconds(timeout), version)

    def delete(self, key: str, version: int | None = None) -> bool:
        return _cache.delete(key, version)

    def clear(self) -> None:
        _cache.clear()
