"""What each role may do, and which permission each address of the REST API needs.

The permissions are Django's, and the same as on the admin's pages.
"""

import re
from collections.abc import Iterable, Mapping
from enum import StrEnum
from typing import Any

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
    """Roles of people; each has all permissions of the one before it."""

    VIEWER = "viewer"
    OPERATOR = "operator"
    ADMIN = "admin"


MEANINGS = {
    Role.VIEWER: "sees everything but the content of objects",
    Role.OPERATOR: "also operates buckets, rules, links, jobs and nodes",
    Role.ADMIN: "also manages people, access keys, regions, grants and join tokens",
}


def is_allowed(role: Role, right: str) -> bool:
    if role == Role.ADMIN:
        return True
    app, _, name = right.partition(".")
    action, _, model = name.partition("_")
    if app not in APPS:
        return False
    if action == "view":
        return True
    return role == Role.OPERATOR and model not in ADMIN_MODELS


def rights_of(role: Role, rights: Iterable[str]) -> frozenset[str]:
    return frozenset(right for right in rights if is_allowed(role, right))


# Confirming a restored node decides who is a member, as a join token does.
CONFIRM_NODE = "cluster.change_jointoken"
# The permission that a change below /api/ needs; the first match counts. Other paths are for admins
# only. Patterns that viewers may use end in `$`: a rule may be called `preview`, and a viewer must
# not pause it.
_CHANGES = tuple(
    (re.compile(pattern), right)
    for pattern, right in (
        (r"people(/|$)", "auth.change_user"),
        # People manage their own tokens, which never have more rights than their owners.
        (r"tokens(/|$)", ""),
        (r"alerts/preview/?$", "alerts.view_alertrule"),
        (r"alerts(/|$)", "alerts.change_alertrule"),
        (r"(alert-channels|mail-server)(/|$)", "alerts.change_alertchannel"),
        (r"notification-targets(/|$)", "notifications.change_notificationtarget"),
        (r"access-keys(/|$)", "s3.change_accesskey"),
        (r"s3-groups(/|$)", "s3.change_s3group"),
        (r"s3-policies(/|$)", "s3.change_s3policy"),
        (r"s3-sessions(/|$)", "s3.change_accesskey"),
        (r"s3-users(/|$)", "s3.change_s3user"),
        (r"buckets/[^/]+/(object|presign)(/|$)", "storage.change_objectversion"),
        (r"buckets(/|$)", "storage.change_bucket"),
        (r"bandwidth(/|$)", "replication.change_bandwidthlimit"),
        (r"cluster/healing(/|$)", "replication.change_healingjob"),
        (r"cluster/join-tokens(/|$)", "cluster.change_jointoken"),
        (r"cluster/links(/|$)", "replication.change_peerlink"),
        (r"cluster/nodes(/|$)", "cluster.change_node"),
        # The cluster secret decides who is a member, as a join token does.
        (r"cluster/secret(/|$)", "cluster.change_jointoken"),
        (r"comparisons(/|$)", "replication.change_comparison"),
        (r"confirmation(/|$)", CONFIRM_NODE),
        (r"config/plan/?$", "storage.view_bucket"),
        # Each change in the file also needs the permission of its own path.
        (r"config/apply(/|$)", "storage.change_bucket"),
        # A confirmed node acts for the region, as a member that joined with a token does.
        (r"confirmation(/|$)", "cluster.change_jointoken"),
        (r"conflicts(/|$)", "storage.change_conflictrecord"),
        (r"deliveries(/|$)", "replication.change_delivery"),
        (r"evictions(/|$)", "replication.change_eviction"),
        (r"(drills(/|$)|failover/compare/?$)", "replication.change_copyjob"),
        (r"failover(/|$)", "replication.change_replicationregion"),
        (r"failures(/|$)", "replication.change_delivery"),
        (r"grants(/|$)", "replication.change_replicationgrant"),
        (r"held-deletes(/|$)", "replication.change_deletehold"),
        (r"imports(/|$)", "replication.change_copyjob"),
        (r"jobs(/|$)", "replication.change_copyjob"),
        (r"lanes(/|$)", "replication.change_lane"),
        (r"minio(/|$)", "s3.change_accesskey"),
        (r"openings(/|$)", "replication.change_replicationregion"),
        (r"outage/?$", "cluster.view_node"),
        (r"quarantine(/|$)", "replication.change_quarantinedversion"),
        (r"refusals(/|$)", "replication.delete_refusal"),
        (r"(regions/[^/]+|replication)/(pause|resume)(/|$)", "replication.change_lane"),
        (r"regions(/|$)", "replication.change_replicationregion"),
        # Each kind of work also needs its own permission.
        (r"work(/|$)", "replication.change_copyjob"),
        (r"rules/preview/?$", "replication.view_bucketreplicationconfig"),
        (r"rules(/|$)", "replication.change_bucketreplicationconfig"),
        (r"storage-classes(/|$)", "replication.change_storageclass"),
        (r"trace/copy(/|$)", "replication.change_copyjob"),
    )
)
# Everybody who can log in may read, except at these paths.
_READS = tuple(
    (re.compile(pattern), right)
    for pattern, right in (
        (r"people(/|$)", "auth.view_user"),
        (r"settings(/|$)", "cluster.view_node"),
        (r"audit(/|$)", "audit.view_auditentry"),
        (r"buckets/[^/]+/object/content(/|$)", "storage.change_objectversion"),
        (r"conflicts/[^/]+/(content|difference)(/|$)", "storage.change_objectversion"),
    )
)
ADMIN_ONLY = "auth.change_permission"


def right_for(path: str, *, is_change: bool) -> str:
    """Return the permission for a request to the REST API; "" if any login is enough.

    `path` is what follows `/api/`. `is_change` is whether the method is not GET, HEAD or OPTIONS.
    """
    for pattern, right in _CHANGES if is_change else _READS:
        if pattern.match(path):
            return right
    return ADMIN_ONLY if is_change else ""


def role_from(claims: Mapping[str, Any], claim: str, roles: Mapping[str, Role]) -> Role | None:
    """Return the highest role of a person's groups, None if none has a role.

    `claim` names the claim with the groups. The group `*` in `roles` means everybody.
    """
    claimed = claims.get(claim, [])
    groups = {claimed} if isinstance(claimed, str) else set()
    if isinstance(claimed, list):
        groups = {name for name in claimed if isinstance(name, str)}
    granted = {roles[name] for name in {*groups, "*"} if name in roles}
    return next((role for role in reversed(Role) if role in granted), None)
