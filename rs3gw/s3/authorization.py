"""Whether the sender of a request may do what it asks for."""

from collections.abc import Mapping
from itertools import chain
from typing import NamedTuple
from urllib.parse import parse_qsl

from replication.log import multipart_uploads
from rs3gw.common import clock
from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts import cache
from rs3gw.s3.core import signature_v2, signature_v4
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies.acl import allows, without_public
from rs3gw.s3.core.policies.acl_documents import acl_from_headers
from rs3gw.s3.core.policies.actions import VERSION_ACTIONS, actions_of
from rs3gw.s3.core.policies.decision import Question, Rights, decide
from rs3gw.s3.core.policies.model import Ask, Principal
from rs3gw.s3.request import Identity, S3Request, wire_text
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import NoSuchUpload
from rs3gw.storage.models import Bucket

# Actions that do not depend on who owns the stored object, so it need not be read.
_OF_BUCKET = frozenset({"s3:PutObject", "s3:DeleteObject", "s3:DeleteObjectVersion"})
_OF_UPLOAD = frozenset({"s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"})
# These operations check each key themselves.
_CHECKED_ELSEWHERE = frozenset({"DeleteObjects", "PostObject"})
_NO_BUCKET = frozenset({"CreateBucket", "ListBuckets"})
# Actions that a write needs beside s3:PutObject when it has one of these headers.
_EXTRAS = {
    "x-amz-tagging": "s3:PutObjectTagging",
    "x-amz-acl": "s3:PutObjectAcl",
    "x-amz-grant-read": "s3:PutObjectAcl",
    "x-amz-grant-write": "s3:PutObjectAcl",
    "x-amz-grant-read-acp": "s3:PutObjectAcl",
    "x-amz-grant-write-acp": "s3:PutObjectAcl",
    "x-amz-grant-full-control": "s3:PutObjectAcl",
    "x-amz-object-lock-mode": "s3:PutObjectRetention",
    "x-amz-object-lock-legal-hold": "s3:PutObjectLegalHold",
}
# Extras that the WRITE permission of an access control list includes.
_OF_WRITE_LIST = frozenset({"s3:PutObjectAcl", "s3:PutObjectTagging"})
_WRITES = frozenset({"PutObject", "CopyObject", "CreateMultipartUpload"})
_OF_KEY = frozenset({"PutObject", "DeleteObject", "UploadPart"})
_BYPASS = "x-amz-bypass-governance-retention"
DENIED = "Access Denied"

Context = dict[str, tuple[str, ...]]
# Condition keys that are the values of headers and of query parameters.
_HEADER_KEYS = {
    "aws:referer": "referer",
    "aws:useragent": "user-agent",
    "s3:if-match": "if-match",
    "s3:if-none-match": "if-none-match",
    "s3:object-lock-mode": "x-amz-object-lock-mode",
    "s3:object-lock-retain-until-date": "x-amz-object-lock-retain-until-date",
    "s3:object-lock-legal-hold": "x-amz-object-lock-legal-hold",
} | {
    f"s3:{name}": name
    for name in (
        "x-amz-acl",
        "x-amz-content-sha256",
        "x-amz-copy-source",
        "x-amz-grant-full-control",
        "x-amz-grant-read",
        "x-amz-grant-read-acp",
        "x-amz-grant-write",
        "x-amz-grant-write-acp",
        "x-amz-metadata-directive",
        "x-amz-server-side-encryption",
        "x-amz-server-side-encryption-aws-kms-key-id",
        "x-amz-server-side-encryption-customer-algorithm",
        "x-amz-storage-class",
        "x-amz-website-redirect-location",
    )
}
_QUERY_KEYS = {
    "s3:prefix": "prefix",
    "s3:delimiter": "delimiter",
    "s3:max-keys": "max-keys",
    "s3:versionid": "versionId",
}


class Target(NamedTuple):
    """What an action is done to.

    Attributes:
        key: "" for the bucket itself.
        version_id: None for the current version.
        prefix: Of a listing; None to take the one of the request.
    """

    bucket: Bucket
    key: str = ""
    version_id: str | None = None
    prefix: str | None = None


def check(request: S3Request, operation: str) -> None:
    """Refuse an operation that the caller may not do."""
    if operation in _NO_BUCKET:
        _check_without_bucket(request, operation)
        return
    bucket, headers = request.bucket, request.headers
    expected = headers.get("x-amz-expected-bucket-owner")
    if expected is not None and expected != bucket.owner:
        raise S3Error("AccessDenied", DENIED)
    if operation in _CHECKED_ELSEWHERE:
        return
    version_id = request.version_id
    target = Target(bucket, request.target.key, version_id)
    caller = request.caller
    is_owner = caller.rights is None and caller.user_id == caller.owner == bucket.owner
    # The owner of a bucket without restrictions needs a check only for objects of other accounts.
    if not (is_owner and request.settings.is_open and (not target.key or operation in _OF_KEY)):
        for action in actions_of(operation, has_version=version_id is not None):
            require(request, action, target)
    if operation in _WRITES and not _EXTRAS.keys().isdisjoint(headers):
        _check_extras(request, target)
    if _BYPASS in headers and headers[_BYPASS].lower() == "true":
        require(request, "s3:BypassGovernanceRetention", target)


def check_put(request: S3Request) -> None:
    """Refuse a PutObject that the caller may not do."""
    target = Target(request.bucket, request.target.key)
    require(request, "s3:PutObject", target)
    _check_extras(request, target)


def _check_extras(request: S3Request, target: Target) -> None:
    asked = {action for header, action in _EXTRAS.items() if header in request.headers}
    principal = (request.caller.rights or _plain_rights(request.caller)).principal
    for action in sorted(asked):
        is_implied = not principal.is_user and (
            (action in _OF_WRITE_LIST and _may_write_by_list(principal, target.bucket))
            or (action == "s3:PutObjectAcl" and _grants_owners_only(request, principal))
        )
        require(request, action, target, is_implied=is_implied)


def _may_write_by_list(principal: Principal, bucket: Bucket) -> bool:
    config = bucket_settings.of(bucket)
    acl = config.acl_of(bucket)
    if config.public_access_block.ignore_public_acls:
        acl = without_public(acl)
    return config.ownership != "BucketOwnerEnforced" and allows(acl, principal, "WRITE")


def _grants_owners_only(request: S3Request, principal: Principal) -> bool:
    """Return whether the new object's list is for its writer and the bucket's owner only.

    Bucket policies that let other accounts put objects, and nothing more, often demand such a list.
    """
    bucket_owner = request.bucket.owner
    owner = principal.account or bucket_owner
    acl = acl_from_headers(
        request.headers, owner=owner, bucket_owner=bucket_owner, directory=cache.DIRECTORY
    )
    return acl is not None and {g.grantee for g in acl.grants} <= {owner, bucket_owner}


def require(request: S3Request, action: str, target: Target, *, is_implied: bool = False) -> None:
    """Refuse an action that the caller may not do.

    Args:
        action: Such as `s3:GetObject`.
        is_implied: The action only accompanies an allowed one, so only a Deny refuses it.
    """
    bucket, caller = target.bucket, request.caller
    config = request.settings if bucket is request.bucket else bucket_settings.of(bucket)
    owns_bucket = (
        caller.owner == bucket.owner and caller.user_id in ("", caller.owner) and not caller.rights
    )
    is_open = owns_bucket and config.is_open
    if is_open and (not target.key or action in _OF_BUCKET):
        return
    entry = None
    if target.key and action not in _OF_BUCKET and action not in _OF_UPLOAD:
        entry = request.find_version(bucket, target.key, target.version_id)
    # The bucket's owner may do anything to its own objects.
    if is_open and (entry is None or entry.headers.owner in ("", bucket.owner)):
        return
    # Only those who may list a bucket are told which keys do not exist.
    is_read = target.key and action.startswith("s3:Get")
    if is_read and (entry is None or entry.is_delete_marker) and not owns_bucket:
        require(request, "s3:ListBucket", Target(bucket, prefix=target.key))
    elif not decide(_question(request, action, target, entry, is_implied=is_implied)):
        raise S3Error("AccessDenied", DENIED)


def _question(
    request: S3Request, action: str, target: Target, entry: Entry | None, *, is_implied: bool
) -> Question:
    bucket, config = target.bucket, bucket_settings.of(target.bucket)
    rights = request.caller.rights or _plain_rights(request.caller)
    context: Context = {}
    if rights.policies or rights.limits or config.policy is not None:
        context = _context(request, target.version_id)
        if entry is not None:
            tags = entry.headers.tags.items()
            context |= {f"s3:existingobjecttag/{name.lower()}": (value,) for name, value in tags}
    if target.prefix is not None:
        context["s3:prefix"] = (target.prefix,)
    return Question(
        principal=rights.principal,
        action=action,
        resource=f"arn:aws:s3:::{bucket.name}" + (f"/{target.key}" if target.key else ""),
        bucket_owner=bucket.owner,
        user_policies=rights.policies,
        limits=rights.limits,
        context=context,
        object_owner=_object_owner(request, action, target, entry),
        bucket_policy=config.policy,
        bucket_acl=config.acl_of(bucket),
        object_acl=None if entry is None else bucket_settings.acl_of_object(entry, bucket),
        public_access_block=config.public_access_block,
        ownership=config.ownership,
        is_implied=is_implied,
    )


def require_source(request: S3Request, target: Target, entry: Entry | None) -> None:
    """Refuse a copy from an object that the caller may not read."""
    expected = request.headers.get("x-amz-source-expected-bucket-owner")
    if expected is not None and expected != target.bucket.owner:
        raise S3Error("AccessDenied", DENIED)
    actions = ["s3:GetObject"]
    if entry is not None and entry.headers.tags:
        actions.append("s3:GetObjectTagging")
    for action in actions:
        versioned = VERSION_ACTIONS[action] if target.version_id is not None else action
        require(request, versioned, target)


def is_denied(request: S3Request, action: str, resource: str) -> bool:
    """Return whether one of the caller's own policies denies an action explicitly."""
    rights = request.caller.rights or _plain_rights(request.caller)
    ask = Ask(rights.principal, action, resource, _context(request, None))
    return any(policy.decide(ask) == "deny" for policy in chain(rights.policies, *rights.limits))


def context_of(request: S3Request) -> Context:
    """Return the condition keys of a request that names no version."""
    return _context(request, None)


def _plain_rights(caller: Identity) -> Rights:
    return Rights(Principal(caller.owner, caller.user_id, caller.user_id))


def _check_without_bucket(request: S3Request, operation: str) -> None:
    rights = request.caller.rights or _plain_rights(request.caller)
    [action] = actions_of(operation, has_version=False)
    question = Question(
        principal=rights.principal,
        action=action,
        resource=f"arn:aws:s3:::{request.target.bucket or '*'}",
        bucket_owner="",
        user_policies=rights.policies,
        limits=rights.limits,
        context=_context(request, None) if rights.policies or rights.limits else {},
    )
    if not decide(question):
        raise S3Error("AccessDenied", DENIED)


def _object_owner(request: S3Request, action: str, target: Target, entry: Entry | None) -> str:
    if action in _OF_UPLOAD:
        try:
            upload_id = request.query.get("uploadId", "")
            return multipart_uploads.find_upload(target.bucket, target.key, upload_id).owner
        except NoSuchUpload:
            return ""
    return "" if entry is None else entry.headers.owner or target.bucket.owner


def _context(request: S3Request, version_id: str | None) -> Context:
    """Return the condition keys of a request, lower case, with their values."""
    now, client = clock.utcnow(), request.client
    found: Context = {
        "aws:currenttime": (now.strftime("%Y-%m-%dT%H:%M:%SZ"),),
        "aws:epochtime": (str(int(now.timestamp())),),
        "aws:securetransport": (str(client.scheme == "https").lower(),),
    }
    if request.caller.rights:
        found |= request.caller.rights.context
    if client.address:
        found["aws:sourceip"] = (client.address,)
    for key, header in _HEADER_KEYS.items():
        if header in request.headers:
            found[key] = (wire_text(request.headers[header]),)
    for key, name in _QUERY_KEYS.items():
        if name in request.query:
            found[key] = (request.query[name],)
    if version_id is not None:
        found["s3:versionid"] = (version_id,)
    tags = parse_qsl(request.headers.get("x-amz-tagging", ""), keep_blank_values=True)
    if tags:
        found |= {f"s3:requestobjecttag/{name.lower()}": (value,) for name, value in tags}
        found["s3:requestobjecttagkeys"] = tuple(name for name, _ in tags)
    if not request.caller.is_anonymous:
        found |= _signature_context(request.caller.claim, now.timestamp())
    return found


def _signature_context(claim: signature_v4.Claim, now: float) -> Mapping[str, tuple[str, ...]]:
    is_v4 = bool(claim.scope)
    found: Context = {
        "s3:signatureversion": (signature_v4.ALGORITHM if is_v4 else signature_v2.ALGORITHM,),
        "s3:authtype": ("REST-QUERY-STRING" if claim.is_presigned() else "REST-HEADER",),
    }
    try:
        age_seconds = now - signature_v4.seconds_of(claim.amz_date)
    except ValueError:
        return found
    return found | {"s3:signatureage": (str(max(0, int(age_seconds * 1000))),)}
