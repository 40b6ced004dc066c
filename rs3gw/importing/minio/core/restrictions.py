"""Defines restrictions: the reasons why MinIO has, or may have, locked clients out.

An import from MinIO must give nobody more rights than MinIO did. If MinIO has a setting that rs3gw
cannot reproduce or does not know, the import creates the affected access keys turned off, and
leaves the affected buckets private. `access_rules` finds the restrictions and applies them.

A "key" is always an access key here, not the name of an object. A service account is a further
access key that belongs to a user.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto


class Scope(Enum):
    """The clients that a restriction concerns. A user includes the user's service accounts."""

    # All keys, and anonymous requests.
    EVERYONE = auto()
    # All keys, but not anonymous requests.
    ALL_KEYS = auto()
    # The keys of the root user, MinIO's administrator.
    ROOT = auto()
    # All users except the root user.
    ALL_USERS = auto()
    # The keys of the user that `Restriction.name` names.
    USER = auto()
    # The keys of the members of the named group.
    GROUP = auto()
    # The keys of the users who have the named policy.
    POLICY = auto()
    # The named key alone.
    KEY = auto()
    # The keys whose policies may give access to the named bucket, and anonymous requests to it.
    BUCKET = auto()


@dataclass(frozen=True, slots=True)
class Restriction:
    """A reason to import some keys turned off, or to leave buckets private.

    Attributes:
        name: The name of the user, group, policy, key or bucket that `scope` refers to; "" for the
            scopes that need no name.
        reason: Whole sentences for the log and the admin. They never quote a setting's value.
        is_certain: True if MinIO is known to have refused the keys, and False if MinIO only may
            have refused them.
    """

    scope: Scope
    name: str
    reason: str
    is_certain: bool = False


def restrictions_for_unknown(
    scope: Scope, name: str, what: str, unknown: Iterable[str]
) -> list[Restriction]:
    """Return a list with one restriction that names unknown settings, fields or files.

    The list is empty if `unknown` is empty.

    Args:
        name: The user, group, policy, key or bucket that `scope` refers to.
        what: The beginning of the sentence that lists the unknown names, such as "The group staff
            has fields".
        unknown: The names of the settings, fields or files that rs3gw does not know.
    """
    # Escape control characters, because the names come from MinIO's files and go into the log.
    listed_names = ", ".join(item if item.isprintable() else ascii(item) for item in unknown)
    if not listed_names:
        return []
    reason = f"{what} that rs3gw does not know, and that may restrict access: {listed_names}."
    return [Restriction(scope, name, reason)]
