"""Defines `Restriction`: a reason why MinIO has, or may have, locked some clients out.

rs3gw can import the users, access keys and buckets of a MinIO server, and must then give nobody
more rights than MinIO did. But MinIO may have a setting that limits access, and that rs3gw cannot
reproduce or does not know. Each such setting becomes a restriction, whose `Scope` says whom it
affects. The import creates the affected access keys turned off, and leaves the affected buckets
private. `access_rules` finds the restrictions and applies them.

A "key" is always an access key here, not the name of an object.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto


class Scope(Enum):
    """The clients that a restriction affects.

    The keys of a user include the user's service accounts, which are further access keys. "Named"
    below means named by `Restriction.name`.
    """

    # All keys, and anonymous requests.
    EVERYONE = auto()
    # All keys, but not anonymous requests.
    ALL_KEYS = auto()
    # The keys of the root user, MinIO's administrator.
    ROOT = auto()
    # The keys of all users except the root user.
    ALL_USERS = auto()
    # The keys of the named user.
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
        reason: The explanation for the log and the web admin, in whole sentences. It never quotes a
            setting's value.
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
    """Build the restriction for settings, fields or files of MinIO that rs3gw does not know.

    Anything unknown might limit access. The result is a list with one restriction for all the names
    in `unknown`, or an empty list if there are none.

    Args:
        name: The user, group, policy, key or bucket that `scope` refers to.
        what: The first words of the reason, such as "The group staff has fields". The reason goes
            on with "that rs3gw does not know", and ends with the unknown names.
        unknown: The names of the settings, fields or files that rs3gw does not know.
    """
    # Escape control characters, because the names come from MinIO's files and go into the log.
    listed_names = ", ".join(item if item.isprintable() else ascii(item) for item in unknown)
    if not listed_names:
        return []
    reason = f"{what} that rs3gw does not know, and that may restrict access: {listed_names}."
    return [Restriction(scope, name, reason)]
