"""The permissions of each role.

The permissions are Django's, and the same in the REST API and on the admin's pages.
"""

from collections.abc import Iterable
from enum import StrEnum

APPS = frozenset({"alerts", "cluster", "console", "notifications", "replication", "storage", "s3"})
# Only admins change these models: they grant rights, or access to data.
ADMIN_MODELS = frozenset(
    {
        "accesskey",
        "alertchannel",
        "claimedbucket",
        "jointoken",
        "notificationtarget",
        "removednode",
        "replicationgrant",
        "replicationregion",
        "s3group",
        "s3policy",
        "s3user",
        "storageclass",
    }
)


class Role(StrEnum):
    """Roles of people. From viewer on they are staff, with all permissions of the role before."""

    MEMBER = "member"
    VIEWER = "viewer"
    OPERATOR = "operator"
    ADMIN = "admin"


class TeamRole(StrEnum):
    """Roles of a member in an account; each may do all that the one before it may."""

    READER = "reader"
    WRITER = "writer"
    OWNER = "owner"


STAFF_ROLES = (Role.VIEWER, Role.OPERATOR, Role.ADMIN)
ROLE_DESCRIPTIONS = {
    Role.MEMBER: "sees only the buckets, files and keys of their teams",
    Role.VIEWER: "sees everything but the content of objects",
    Role.OPERATOR: "also operates buckets, rules, links, jobs and nodes",
    Role.ADMIN: "also manages people, access keys, regions, grants and join tokens",
}


def is_allowed(role: Role, permission: str) -> bool:
    if role == Role.ADMIN:
        return True
    app, _, name = permission.partition(".")
    action, _, model = name.partition("_")
    if app not in APPS or role == Role.MEMBER:
        return False
    if action == "view":
        return True
    return role == Role.OPERATOR and model not in ADMIN_MODELS


def permissions_of(role: Role, permissions: Iterable[str]) -> frozenset[str]:
    return frozenset(permission for permission in permissions if is_allowed(role, permission))


# Confirming a restored node decides who is a member, as a join token does.
CONFIRM_NODE = "cluster.change_jointoken"
ADMIN_ONLY = "auth.change_permission"
