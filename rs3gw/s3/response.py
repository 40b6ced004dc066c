"""Responses of the S3 endpoint, and their common headers and XML."""

from datetime import UTC, datetime
from email.utils import formatdate
from functools import lru_cache

from django.http import HttpResponse
from django.http.response import HttpResponseBase

from rs3gw.common.web.plain_response import PlainResponse
from rs3gw.s3.accounts import other_accounts
from rs3gw.s3.core import xml


class S3Response(PlainResponse):
    """A response of the S3 endpoint."""


# Headers are added to a response, or collected before there is one.
HeaderTarget = HttpResponseBase | dict[str, str]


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


def owner_xml(viewer: str, owner: str, element: str = "Owner") -> str:
    name = other_accounts.name_shown_to(viewer, owner)
    return xml.element(element, xml.tag("ID", owner), xml.tag("DisplayName", name))
