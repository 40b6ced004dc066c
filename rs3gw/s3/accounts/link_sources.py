"""Ties a link to the person who made it, by a parameter that its signature covers."""

from rs3gw.people import current_login, sources
from rs3gw.s3.core.errors import S3Error

PARAMETER = "x-rs3gw-source"
SOURCES_MAX = 3
_PERMISSION = "storage.change_objectversion"


def for_new_link() -> dict[str, str]:
    """Return the parameter for whoever is asking; none for a command on a node."""
    named = current_login.sources_now()
    # The last token is revoked with those before it.
    del named[SOURCES_MAX - 1 : -1]
    return {PARAMETER: ".".join(named)} if named else {}


def require_source(text: str) -> None:
    named = text.split(".", SOURCES_MAX - 1)
    if not all(map(sources.SOURCE.fullmatch, named)) or not sources.hold(named, _PERMISSION):
        raise S3Error("AccessDenied", "This link has ended with its maker's access. Get a new one.")
