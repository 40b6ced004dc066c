"""Decides which REST requests `RS3GW_PUBLIC_STATUS` admits without a login.

With that setting, monitoring tools can read a few status URLs without credentials. The views of
those URLs inherit from `PublicStatus`, and leave sensitive values out of a public answer.
"""

from typing import Any

from django.conf import settings

# The advice in the error for a request to a status URL without a login.
HOW_TO_OPEN = (
    "Or log in with a password, as `curl -u admin` does. RS3GW_PUBLIC_STATUS=true opens just "
    "/api/cluster/status, /api/cluster/nodes, /api/cluster/replication and /metrics to everybody."
)


class PublicStatus:
    """Marks a REST view as one of the status URLs.

    Its answer to callers for whom `is_public` is true must have no value that is derived from a
    secret, and no text that another server has sent.
    """


def is_open(view: object, method: str | None) -> bool:
    """Return whether a request needs no login: it reads a status URL, and the setting is on."""
    is_read = method in ("GET", "HEAD")
    return bool(settings.RS3GW_PUBLIC_STATUS and is_read and isinstance(view, PublicStatus))


def is_public(request: Any) -> bool:
    """Return whether a request for a status URL was admitted only because the URL is open."""
    return not request.user.is_staff
