"""Access control lists: the grants on a bucket or an object.

`acl_documents` reads the lists that clients send.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.model import Principal

GRANTS_MAX = 100
ALL_USERS = "http://acs.amazonaws.com/groups/global/AllUsers"
AUTHENTICATED_USERS = "http://acs.amazonaws.com/groups/global/AuthenticatedUsers"
LOG_DELIVERY = "http://acs.amazonaws.com/groups/s3/LogDelivery"
GROUPS = frozenset({ALL_USERS, AUTHENTICATED_USERS, LOG_DELIVERY})
PUBLIC_GROUPS = frozenset({ALL_USERS, AUTHENTICATED_USERS})
PERMISSIONS = ("FULL_CONTROL", "READ", "READ_ACP", "WRITE", "WRITE_ACP")
XSI = "http://www.w3.org/2001/XMLSchema-instance"

_GROUP_GRANTS: Mapping[str, tuple[tuple[str, str], ...]] = {
    "private": (),
    "public-read": ((ALL_USERS, "READ"),),
    "public-read-write": ((ALL_USERS, "READ"), (ALL_USERS, "WRITE")),
    "authenticated-read": ((AUTHENTICATED_USERS, "READ"),),
    "log-delivery-write": ((LOG_DELIVERY, "WRITE"), (LOG_DELIVERY, "READ_ACP")),
    # AWS adds its EC2 service as a reader, which does not exist here.
    "aws-exec-read": (),
}
_BUCKET_OWNER_GRANTS: Mapping[str, str] = {
    "bucket-owner-read": "READ",
    "bucket-owner-full-control": "FULL_CONTROL",
}
CANNED_ACLS = frozenset(_GROUP_GRANTS) | frozenset(_BUCKET_OWNER_GRANTS)


@dataclass(frozen=True, slots=True)
class Grant:
    """A permission for a grantee: a canonical user id, or the URI of one of `GROUPS`."""

    grantee: str
    permission: str


@dataclass(frozen=True, slots=True)
class Acl:
    """An access control list: the canonical id of the owner, and up to 100 grants."""

    owner: str
    grants: tuple[Grant, ...] = ()


def canned_acl(name: str, *, owner: str, bucket_owner: str) -> Acl:
    """Return the list for a canned name such as `public-read`."""
    if name not in CANNED_ACLS:
        raise S3Error("InvalidArgument", "x-amz-acl is not a canned access control list.")
    grants = [Grant(owner, "FULL_CONTROL")]
    if name in _GROUP_GRANTS:
        grants += [Grant(group, permission) for group, permission in _GROUP_GRANTS[name]]
    elif bucket_owner != owner:
        grants.append(Grant(bucket_owner, _BUCKET_OWNER_GRANTS[name]))
    return Acl(owner, tuple(grants))


def allows(acl: Acl, principal: Principal, permission: str) -> bool:
    """Return whether a list grants a permission, or FULL_CONTROL, to a principal.

    Users have the grants of their account.
    """
    grantees = {ALL_USERS}
    if not principal.is_anonymous:
        grantees |= {AUTHENTICATED_USERS, principal.account}
    return any(
        grant.grantee in grantees and grant.permission in (permission, "FULL_CONTROL")
        for grant in acl.grants
    )


def is_public_acl(acl: Acl) -> bool:
    return any(grant.grantee in PUBLIC_GROUPS for grant in acl.grants)


def without_public_grants(acl: Acl) -> Acl:
    """Return a list without its public grants, as IgnorePublicAcls demands."""
    return replace(acl, grants=tuple(g for g in acl.grants if g.grantee not in PUBLIC_GROUPS))


def to_json(acl: Acl) -> dict[str, Any]:
    return {"owner": acl.owner, "grants": [[g.grantee, g.permission] for g in acl.grants]}


def from_json(value: Mapping[str, Any]) -> Acl:
    try:
        grants = tuple(Grant(str(grantee), str(right)) for grantee, right in value["grants"])
        acl = Acl(str(value["owner"]), grants)
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(f"not an access control list: {error!r}") from None
    if any(grant.permission not in PERMISSIONS for grant in acl.grants):
        raise ValueError("not an access control list: a permission is unknown")
    return acl


def acl_xml(acl: Acl, display_name: Callable[[str], str]) -> bytes:
    """Return an AccessControlPolicy document: groups first, where clients look for them."""
    owner = xml.tags(ID=acl.owner, DisplayName=display_name(acl.owner))
    ordered = sorted(acl.grants, key=lambda grant: grant.grantee not in GROUPS)
    grants = "".join(_grant_xml(grant, display_name) for grant in ordered)
    return xml.document(
        "AccessControlPolicy",
        f"<Owner>{owner}</Owner><AccessControlList>{grants}</AccessControlList>",
    )


def _grant_xml(grant: Grant, display_name: Callable[[str], str]) -> str:
    if grant.grantee in GROUPS:
        kind, inner = "Group", xml.tag("URI", grant.grantee)
    else:
        kind = "CanonicalUser"
        inner = xml.tags(ID=grant.grantee, DisplayName=display_name(grant.grantee))
    grantee = f'<Grantee xmlns:xsi="{XSI}" xsi:type="{kind}">{inner}</Grantee>'
    return f"<Grant>{grantee}{xml.tag('Permission', grant.permission)}</Grant>"
