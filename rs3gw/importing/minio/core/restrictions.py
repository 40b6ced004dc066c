"""Defines restrictions: the reasons why MinIO has, or may have, locked clients out.

An import from MinIO must give nobody more rights than MinIO did. If MinIO has a setting that rs3gw
cannot reproduce or does not know, the import creates the affected access keys turned off, and
leaves the affected buckets private. `access_rules` finds the restrictions and applies them.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import Enum, auto


class Scope(Enum):
    """The clients that a restriction concerns. A user includes the user's service accounts."""

    # All keys, and anonymous requests.
    EVERYONE = auto()
    ALL_KEYS = auto()
    ROOT = auto()
    # All users except the root user.
    ALL_USERS = auto()
    USER = auto()
    GROUP = auto()
    POLICY = auto()
    KEY = auto()
    # The keys whose policies may reach the bucket, and anonymous requests to the bucket.
    BUCKET = auto()


@dataclass(frozen=True, slots=True)
class Restriction:
    """A reason to import some keys turned off.

    Attributes:
        name: The name of the user, group, policy, key or bucket that `scope` refers to.
        reason: Whole sentences for the log and the admin. They never quote a setting's value.
        is_certain: True if MinIO is known to have refused the keys, and False if MinIO only may
            have refused them.
    """

    scope: Scope
    name: str
    reason: str
    is_certain: bool = False


def because_unknown(
    scope: Scope, name: str, what: str, unknown: Iterable[str]
) -> list[Restriction]:
    """Return a list with one restriction that names unknown settings, fields or files.

    The list is empty if `unknown` is empty.

    Args:
        name: The user, group, policy, key or bucket that `scope` refers to.
        what: The beginning of the sentence that lists the unknown names, such as "The group staff
            has fields".
    """
    names = ", ".join(one if one.isprintable() else ascii(one) for one in unknown)
    if not names:
        return []
    reason = f"{what} that rs3gw does not know, and that may restrict access: {names}."
    return [Restriction(scope, name, reason)]
