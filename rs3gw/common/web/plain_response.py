"""A response that costs little to make, for S3 and for other nodes.

Django checks and converts each header, and prepares for cookies and character sets that these do
not have. That takes as long as finding an object.
"""

from collections.abc import Collection, Mapping
from http.cookies import SimpleCookie

from django.http import HttpResponse
from django.http.response import HttpResponseBase, ResponseHeaders

_NO_COOKIES: SimpleCookie = SimpleCookie()


class Headers(ResponseHeaders):
    """Headers that skip Django's checks for values that are plain ASCII."""

    _store: dict[str, tuple[str, str]]

    def __setitem__(self, key: str, value: str | bytes | int) -> None:
        if isinstance(value, str) and key.isascii() and value.isascii() and value.isprintable():
            self._store[key.lower()] = (key, value)
        else:
            super().__setitem__(key, value)

    def __contains__(self, name: object) -> bool:
        return isinstance(name, str) and name.lower() in self._store


class PlainResponse(HttpResponse):
    """A response without a default Content-Type."""

    headers: Headers

    def __init__(
        self, content: bytes = b"", status: int = 200, headers: Mapping[str, str] | None = None
    ) -> None:
        # A test compares these attributes with those that Django's constructors set.
        self.headers = Headers.__new__(Headers)
        self.headers._store = {}
        self.status_code = status
        self.cookies = _NO_COOKIES
        self.closed = False
        self._charset = self._handler_class = self._reason_phrase = None
        self._resource_closers: list[object] = []
        self._container = [content]
        if headers:
            add_headers(self, headers)

    def items(self) -> Collection[tuple[str, str]]:
        return self.headers._store.values()


def add_headers(response: HttpResponseBase, found: Mapping[str, str]) -> None:
    """Set several headers, without Django's checks for plain ASCII."""
    store = response.headers._store
    for name, value in found.items():
        if name.isascii() and value.isascii() and value.isprintable():
            store[name.lower()] = (name, value)
        else:
            response[name] = value
