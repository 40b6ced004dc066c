"""Decides which REST requests need no login if the setting `RS3GW_PUBLIC_STATUS` is on.

With that setting, monitoring tools can read a few status URLs without credentials. The views of
those URLs inherit from `PublicStatus`. The permission check calls `is_open` to admit a request. The
view then calls `is_public` to learn whether it must leave sensitive values out of its response.
"""

from typing import Any

from django.conf import settings

# Appended to the "not authenticated" error of a status URL. It follows the general advice on how to
# log in, and so begins with "Or".
HOW_TO_OPEN = (
    "Or log in with a password, as `curl -u admin` does. RS3GW_PUBLIC_STATUS=true opens just "
    "/api/cluster/status, /api/cluster/nodes, /api/cluster/replication and /metrics to everybody."
)


class PublicStatus:
    """Marks a REST view as one of the status URLs.

    If `is_public` is true for a request, the view's response must have no value that is derived
    from a secret, and no text that another server has sent.
    """


def is_open(view: object, method: str | None) -> bool:
    """Return whether a request needs no login, because it reads a status URL that is public."""
    is_read = method in ("GET", "HEAD")
    return bool(settings.RS3GW_PUBLIC_STATUS and is_read and isinstance(view, PublicStatus))


def is_public(request: Any) -> bool:
    """Return whether the caller of a status URL gets the response without sensitive values.

    That is every caller who is not logged in as staff, the people who may see the whole cluster.
    """
    return not request.user.is_staff
