"""Read the access control lists that clients send: in headers, or as XML."""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from xml.etree.ElementTree import Element

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.acl import GRANTS_MAX, GROUPS, PERMISSIONS, XSI, Acl, Grant, canned_acl

HEADER_CHARS_MAX = 16 * 1024
_GRANT_HEADERS = {
    "x-amz-grant-read": "READ",
    "x-amz-grant-write": "WRITE",
    "x-amz-grant-read-acp": "READ_ACP",
    "x-amz-grant-write-acp": "WRITE_ACP",
    "x-amz-grant-full-control": "FULL_CONTROL",
}
ACL_HEADERS = frozenset({"x-amz-acl", *_GRANT_HEADERS})
_GRANTEE = re.compile(r'\s*(id|uri|emailaddress)\s*=\s*(?:"([^"]*)"|([^",\s]+))\s*(?:,|$)', re.I)
_TYPES = {"CanonicalUser": "ID", "Group": "URI", "AmazonCustomerByEmail": "EmailAddress"}
_KINDS = {"id": "ID", "uri": "URI", "emailaddress": "EmailAddress"}


@dataclass(frozen=True, slots=True)
class AccountDirectory:
    """Looks up accounts: whether an id exists, and the id of an e-mail address."""

    known: Callable[[str], bool]
    resolve: Callable[[str], str | None]


def acl_from_headers(
    headers: Mapping[str, str], *, owner: str, bucket_owner: str, directory: AccountDirectory
) -> Acl | None:
    """Return the list of `x-amz-acl` or the `x-amz-grant-` headers; None without them."""
    canned = headers.get("x-amz-acl")
    grant_headers = {name: headers[name] for name in _GRANT_HEADERS if name in headers}
    if canned is not None and grant_headers:
        message = "Specifying both Canned ACLs and Header Grants is not allowed"
        raise S3Error("InvalidRequest", message)
    if canned is not None:
        return canned_acl(canned.strip(), owner=owner, bucket_owner=bucket_owner)
    if not grant_headers:
        return None
    grants = tuple(
        Grant(grantee, _GRANT_HEADERS[name])
        for name, value in grant_headers.items()
        for grantee in _header_grantees(value, directory)
    )
    return _checked_acl(owner, grants, directory)


def _checked_acl(owner: str, grants: tuple[Grant, ...], directory: AccountDirectory) -> Acl:
    """Refuse too many grants, and grants to unknown accounts."""
    if len(grants) > GRANTS_MAX:
        raise _malformed(f"A list has at most {GRANTS_MAX} grants.")
    if not all(map(directory.known, {grant.grantee for grant in grants} - GROUPS)):
        raise S3Error("InvalidArgument", "Invalid id")
    return Acl(owner, grants)


def _header_grantees(value: str, directory: AccountDirectory) -> Iterator[str]:
    """Yield the grantees of one header: `id="...", uri="...", emailAddress="..."`."""
    if len(value) > HEADER_CHARS_MAX:
        raise S3Error("InvalidArgument", "A grant header is too long.")
    position = 0
    while position < len(value):
        match = _GRANTEE.match(value, position)
        if match is None:
            raise S3Error("InvalidArgument", "Argument format not recognized")
        yield _resolve_grantee(_KINDS[match[1].lower()], match[2] or match[3] or "", directory)
        position = match.end()
    if not value.strip():
        raise S3Error("InvalidArgument", "Argument format not recognized")


def _resolve_grantee(kind: str, value: str, directory: AccountDirectory) -> str:
    """Return a canonical id, not yet checked, or the URI of a group."""
    if kind == "URI":
        if value not in GROUPS:
            raise S3Error("InvalidArgument", "Invalid group uri")
        return value
    if kind == "EmailAddress":
        account = directory.resolve(value)
        if account is None:
            message = "The e-mail address you provided does not match any account on record."
            raise S3Error("UnresolvableGrantByEmailAddress", message)
        return account
    # A group must be named by `uri`.
    if value in GROUPS:
        raise S3Error("InvalidArgument", "Invalid id")
    return value


def parse_acl(body: bytes, directory: AccountDirectory) -> Acl:
    try:
        root = xml.parse(body)
    except S3Error as error:
        raise _malformed(str(error)) from None
    owner, grants = root.find("Owner"), root.find("AccessControlList")
    if root.tag != "AccessControlPolicy" or owner is None or grants is None:
        raise _malformed("An AccessControlPolicy must have an Owner and an AccessControlList.")
    items = grants.findall("Grant")
    if len(items) != len(grants) or len(items) > GRANTS_MAX:
        raise _malformed(f"An AccessControlList has up to {GRANTS_MAX} Grants.")
    owner_id = _single_child_text(owner, "ID")
    return _checked_acl(owner_id, tuple(_parse_grant(item, directory) for item in items), directory)


def _malformed(message: str) -> S3Error:
    return S3Error("MalformedACLError", message)


def _single_child_text(element: Element, name: str) -> str:
    children = element.findall(name)
    if len(children) != 1 or not (children[0].text or "").strip():
        raise _malformed(f"A {element.tag} must have one {name}.")
    return (children[0].text or "").strip()


def _parse_grant(item: Element, directory: AccountDirectory) -> Grant:
    grantee = item.find("Grantee")
    permission = _single_child_text(item, "Permission")
    if grantee is None or permission not in PERMISSIONS:
        raise _malformed("A Grant must have a Grantee and a known Permission.")
    kind = _TYPES.get(grantee.get(f"{{{XSI}}}type", "").rpartition(":")[2])
    if kind is None:
        raise _malformed("A Grantee must be a CanonicalUser, a Group or an AmazonCustomerByEmail.")
    return Grant(_resolve_grantee(kind, _single_child_text(grantee, kind), directory), permission)
