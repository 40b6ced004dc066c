"""The addresses at which clients reach this node, without a slash at the end."""

from django.conf import settings
from django.http import HttpRequest


def requested_url(request: HttpRequest) -> str:
    return request.build_absolute_uri("/")[:-1]


def public_url(request: HttpRequest) -> str:
    """Return the address to pass on to others: the configured one, or else the request's."""
    return str(settings.RS3GW_PUBLIC_URL).rstrip("/") or requested_url(request)
