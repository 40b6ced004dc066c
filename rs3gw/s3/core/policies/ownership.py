"""Object Ownership and Block Public Access: the two settings that limit access control lists."""

from dataclasses import astuple, dataclass
from typing import Literal, cast

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.acl import Acl, Grant

Ownership = Literal["BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter"]
OWNERSHIPS = ("BucketOwnerEnforced", "BucketOwnerPreferred", "ObjectWriter")
_FLAGS = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")


@dataclass(frozen=True, slots=True)
class PublicAccessBlock:
    block_public_acls: bool = False
    ignore_public_acls: bool = False
    block_public_policy: bool = False
    restrict_public_buckets: bool = False

    def merge(self, other: PublicAccessBlock) -> PublicAccessBlock:
        """Return the stricter value of each setting."""
        pairs = zip(astuple(self), astuple(other), strict=True)
        return PublicAccessBlock(*(mine or theirs for mine, theirs in pairs))


def parse_ownership(text: str) -> Ownership:
    if text not in OWNERSHIPS:
        raise S3Error(
            "InvalidArgument", f"Object ownership must be one of {', '.join(OWNERSHIPS)}."
        )
    return cast(Ownership, text)


def parse_ownership_controls(body: bytes) -> Ownership:
    root = xml.parse(body)
    values = [(rule.findtext("ObjectOwnership") or "").strip() for rule in root.findall("Rule")]
    if root.tag != "OwnershipControls" or len(values) != 1 or values[0] not in OWNERSHIPS:
        message = f"OwnershipControls must have one Rule with one of {', '.join(OWNERSHIPS)}."
        raise S3Error("MalformedXML", message)
    return parse_ownership(values[0])


def ownership_controls_xml(ownership: Ownership) -> bytes:
    rule = xml.tag("ObjectOwnership", ownership)
    return xml.document("OwnershipControls", f"<Rule>{rule}</Rule>")


def parse_public_access_block(body: bytes) -> PublicAccessBlock:
    """Return the settings of a PublicAccessBlockConfiguration; missing ones are off."""
    root = xml.parse(body)
    if root.tag != "PublicAccessBlockConfiguration":
        raise S3Error("MalformedXML", "The document must be a PublicAccessBlockConfiguration.")
    flags: dict[str, bool] = {}
    for element in root:
        text = (element.text or "").strip().lower()
        if element.tag not in _FLAGS or element.tag in flags or text not in ("true", "false"):
            message = f"Give each of {', '.join(_FLAGS)} at most once, as true or false."
            raise S3Error("MalformedXML", message)
        flags[element.tag] = text == "true"
    return PublicAccessBlock(*(flags.get(name, False) for name in _FLAGS))


def public_access_block_xml(block: PublicAccessBlock) -> bytes:
    pairs = zip(_FLAGS, astuple(block), strict=True)
    inner = "".join(xml.tag(name, str(flag).lower()) for name, flag in pairs)
    return xml.document("PublicAccessBlockConfiguration", inner)


def check_acl_accepted(
    acl: Acl, *, canned: str | None, ownership: Ownership, bucket_owner: str
) -> None:
    """Refuse a list where lists are disabled, except one that changes nothing.

    Args:
        canned: The value of `x-amz-acl`, when the list came from there.
    """
    if ownership != "BucketOwnerEnforced":
        return
    if canned is not None:
        changes_nothing = canned.strip() == "bucket-owner-full-control"
    else:
        changes_nothing = set(acl.grants) == {Grant(bucket_owner, "FULL_CONTROL")}
    if not changes_nothing:
        raise S3Error("AccessControlListNotSupported", "The bucket does not allow ACLs")


def check_acl_can_be_disabled(acl: Acl, ownership: Ownership) -> None:
    """Refuse to disable the list of a bucket while it has grants to others."""
    others = {grant.grantee for grant in acl.grants} - {acl.owner}
    if ownership == "BucketOwnerEnforced" and others:
        raise S3Error(
            "InvalidBucketAclWithObjectOwnership",
            "Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting",
        )


def new_object_acl(acl: Acl | None, *, writer: str, bucket_owner: str, ownership: Ownership) -> Acl:
    """Return the list of a new object; its owner becomes the owner of the object.

    Args:
        acl: The list that was sent with the object, None without one.
        writer: The account that writes; "" for anonymous, whose objects the bucket owner gets.
    """
    to_bucket_owner = Grant(bucket_owner, "FULL_CONTROL")
    private = Acl(bucket_owner, (to_bucket_owner,))
    if ownership == "BucketOwnerEnforced":
        return private
    if writer in ("", bucket_owner):
        if acl is None:
            return private
        # A grant to an anonymous writer goes to the bucket owner.
        grants = (Grant(grant.grantee or bucket_owner, grant.permission) for grant in acl.grants)
        return Acl(bucket_owner, tuple(grants))
    if acl is None:
        return Acl(writer, (Grant(writer, "FULL_CONTROL"),))
    is_handed_over = ownership == "BucketOwnerPreferred" and to_bucket_owner in acl.grants
    return private if is_handed_over else acl
