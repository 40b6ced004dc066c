"""Responses of the S3 endpoint, and their common headers and XML.

They cost little to make. Django checks and converts each header, and prepares for cookies and
character sets that S3 does not have. That takes as long as finding the object.
"""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime
from email.utils import formatdate
from functools import lru_cache
from http.cookies import SimpleCookie

from django.http import HttpResponse
from django.http.response import HttpResponseBase, ResponseHeaders

from rs3gw.s3.accounts import cached_users
from rs3gw.s3.core import xml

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


class S3Response(HttpResponse):
    """A response of the S3 endpoint, without a default Content-Type."""

    headers: Headers

    def __init__(
        self, content: bytes = b"", status: int = 200, headers: Mapping[str, str] | None = None
    ) -> None:
        # A test compares these attributes with those that Django's constructors set.
        self.headers = Headers({})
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


# Headers are added to a response, or collected before there is one.
HeaderTarget = HttpResponseBase | dict[str, str]


def add_headers(response: HttpResponseBase, found: Mapping[str, str]) -> None:
    """Set several headers, without Django's checks for plain ASCII."""
    store = response.headers._store
    for name, value in found.items():
        if name.isascii() and value.isascii() and value.isprintable():
            store[name.lower()] = (name, value)
        else:
            response[name] = value


def xml_response(body: bytes) -> HttpResponse:
    return S3Response(body, headers={"Content-Type": "application/xml"})


def iso_date(date: datetime) -> str:
    """Format a date for XML in whole seconds, because clients compare it with Last-Modified."""
    return f"{date.astimezone(UTC).replace(tzinfo=None).isoformat(timespec='seconds')}.000Z"


def http_date(date: datetime) -> str:
    return _http_date(int(date.timestamp()))


@lru_cache(maxsize=4096)
def _http_date(seconds: int) -> str:
    return formatdate(seconds, usegmt=True)


def owner_xml(owner: str, element: str = "Owner") -> str:
    return f"<{element}>{_id_and_name_xml(owner)}</{element}>"


def _id_and_name_xml(canonical_id: str) -> str:
    name = cached_users.display_name(canonical_id)
    return f"{xml.tag('ID', canonical_id)}{xml.tag('DisplayName', name)}"
