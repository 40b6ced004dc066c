"""Ties a link to the person who made it, by a parameter that its signature covers."""

from rs3gw.people import current_login, sources
from rs3gw.s3.core.errors import S3Error

PARAMETER = "x-rs3gw-source"
SOURCES_MAX = 3
# What its maker must still be allowed. The key that signs for a member has only their rights.
_PERMISSIONS = {"staff": "storage.change_objectversion", "member": ""}


def for_new_link() -> dict[str, str]:
    """Return the parameter for whoever is asking; none for a command on a node."""
    named = current_login.sources_now()
    # The last token is revoked with those before it.
    del named[SOURCES_MAX - 1 : -1]
    kind = "staff" if current_login.person().is_staff else "member"
    return {PARAMETER: ".".join([kind, *named])} if named else {}


def require_source(text: str) -> None:
    kind, *named = text.split(".", SOURCES_MAX)
    is_readable = kind in _PERMISSIONS and all(map(sources.SOURCE.fullmatch, named))
    if not is_readable or not sources.hold(named, _PERMISSIONS[kind]):
        raise S3Error("AccessDenied", "This link has ended with its maker's access. Get a new one.")
