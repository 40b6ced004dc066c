"""Whether a request is allowed: policies, access control lists and object ownership together.

An explicit Deny in any policy decides. Otherwise something must allow the request. Inside the
account that owns the bucket, the account itself needs nothing more, and its users need a policy.
Other accounts and anonymous requests need the policy of the bucket or an access control list. A
bucket policy covers the objects of the bucket owner; objects of other accounts follow their own
lists.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Literal

from rs3gw.s3.core.policies.acl import Acl, allows, without_public_grants
from rs3gw.s3.core.policies.model import (
    Context,
    Decision,
    Policy,
    PolicyQuery,
    Principal,
    is_public,
)
from rs3gw.s3.core.policies.ownership import Ownership, PublicAccessBlock

Reason = Literal[
    "owner", "user_policy", "bucket_policy", "bucket_acl", "object_acl", "implied",
    "explicit_deny", "key_policy", "public_access_block", "no_allow", "other_account",
    "object_ownership", "empty_acl", "account_disabled",
]  # fmt: skip
ALLOW_REASONS: frozenset[Reason] = frozenset(
    {"owner", "user_policy", "bucket_policy", "bucket_acl", "object_acl", "implied"}
)
# The account that owns a bucket may always do these, so it cannot lock itself out.
_POLICY_ACTIONS = frozenset({"s3:GetBucketPolicy", "s3:PutBucketPolicy", "s3:DeleteBucketPolicy"})
# Actions without a bucket.
_ACCOUNT_ACTIONS = frozenset({"s3:CreateBucket", "s3:ListAllMyBuckets"})
_INITIATOR_ACTIONS = frozenset({"s3:AbortMultipartUpload", "s3:ListMultipartUploadParts"})
# Actions on a key that the bucket owner grants, whoever owns the stored object.
_BUCKET_OWNER_ACTIONS = _INITIATOR_ACTIONS | {
    "s3:BypassGovernanceRetention",
    "s3:DeleteObject",
    "s3:DeleteObjectVersion",
    "s3:PutObject",
    "s3:ReplicateDelete",
    "s3:ReplicateObject",
    "s3:ReplicateTags",
    "s3:RestoreObject",
}
BUCKET_PERMISSIONS: Mapping[str, str] = {
    "s3:ListBucket": "READ",
    "s3:ListBucketVersions": "READ",
    "s3:ListBucketMultipartUploads": "READ",
    "s3:PutObject": "WRITE",
    "s3:DeleteObject": "WRITE",
    "s3:DeleteObjectVersion": "WRITE",
    "s3:GetBucketAcl": "READ_ACP",
    "s3:PutBucketAcl": "WRITE_ACP",
}
OBJECT_PERMISSIONS: Mapping[str, str] = {
    "s3:GetObject": "READ",
    "s3:GetObjectVersion": "READ",
    "s3:GetObjectTorrent": "READ",
    "s3:GetObjectVersionTorrent": "READ",
    "s3:GetObjectAcl": "READ_ACP",
    "s3:GetObjectVersionAcl": "READ_ACP",
    "s3:PutObjectAcl": "WRITE_ACP",
    "s3:PutObjectVersionAcl": "WRITE_ACP",
}


@dataclass(frozen=True, slots=True)
class Rights:
    """A caller's principal, and the policies that come with its credentials.

    Attributes:
        limits: Sets of policies that only narrow: each set must allow a request too.
        context: Condition keys that come with the credentials, such as "jwt:sub".
        issued_at: When temporary credentials were issued; None for an access key.
    """

    principal: Principal
    policies: tuple[Policy, ...] = ()
    limits: tuple[tuple[Policy, ...], ...] = ()
    context: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    issued_at: datetime | None = None


@dataclass(frozen=True, slots=True)
class AccessQuery:
    """An action of a principal, with all inputs of the authorization decision.

    Attributes:
        action: Such as "s3:GetObject".
        resource: The ARN.
        bucket_owner: "" only for listing and creating buckets.
        user_policies: Ignored when the caller is the account itself.
        limits: See `Rights`; they bind an account too.
        object_owner: Or the account that started a multipart upload; "" for none.
        is_owner_disabled: An admin has disabled the bucket's account.
        is_implied: The action only accompanies an allowed one, so only a Deny refuses it.
    """

    principal: Principal
    action: str
    resource: str
    bucket_owner: str
    user_policies: tuple[Policy, ...] = ()
    context: Context = field(default_factory=dict[str, tuple[str, ...]])
    object_owner: str = ""
    bucket_policy: Policy | None = None
    bucket_acl: Acl | None = None
    object_acl: Acl | None = None
    public_access_block: PublicAccessBlock = PublicAccessBlock()
    ownership: Ownership = "BucketOwnerEnforced"
    is_implied: bool = False
    is_owner_disabled: bool = False
    limits: tuple[tuple[Policy, ...], ...] = ()

    @property
    def is_same_account(self) -> bool:
        """Whether the caller belongs to the account of the bucket."""
        owner, account = self.bucket_owner, self.principal.account
        return bool(account) and (
            owner == account or (not owner and self.action in _ACCOUNT_ACTIONS)
        )

    @property
    def is_granted_by_bucket_owner(self) -> bool:
        """Whether the bucket owner grants the action, rather than the owner of the object."""
        if self.ownership == "BucketOwnerEnforced" or self.action in _BUCKET_OWNER_ACTIONS:
            return True
        return self.object_owner in ("", self.bucket_owner)

    def policy_query(self, *, by_name: bool = False) -> PolicyQuery:
        """Return the part of this query that a single policy evaluates."""
        return PolicyQuery(
            self.principal, self.action, self.resource, self.context, by_name, self.bucket_owner
        )


def decide(question: AccessQuery) -> bool:
    return decision_reason(question) in ALLOW_REASONS


def decision_reason(question: AccessQuery) -> Reason:
    """Return the reason that decides a query; it is allowed if that is in `ALLOW_REASONS`."""
    return "account_disabled" if question.is_owner_disabled else _reason_of_settings(question)


def _reason_of_settings(question: AccessQuery) -> Reason:
    principal, action = question.principal, question.action
    if question.limits and any(
        _evaluate_policies(limit, question) != "allow" for limit in question.limits
    ):
        return "key_policy"
    if question.is_same_account and not principal.is_user and action in _POLICY_ACTIONS:
        return "owner"
    by_user = _evaluate_policies(question.user_policies, question) if principal.is_user else "none"
    by_bucket = _evaluate_bucket_policy(question)
    if "deny" in (by_user, by_bucket):
        return "explicit_deny"
    if _is_public_access_restricted(question):
        return "public_access_block"
    if question.is_implied:
        return "implied"
    has_own_right = by_user == "allow" or not principal.is_user
    if not (question.is_same_account and question.is_granted_by_bucket_owner):
        return _decide_cross_account(question, by_bucket) if has_own_right else "no_allow"
    is_write = BUCKET_PERMISSIONS.get(action) == "WRITE"
    if has_own_right and not (is_write and has_empty_acl(question.bucket_acl, question.ownership)):
        return "user_policy" if principal.is_user else "owner"
    if by_bucket == "allow":
        return "bucket_policy"
    return "empty_acl" if has_own_right else "no_allow"


def _decide_cross_account(question: AccessQuery, by_bucket: Decision) -> Reason:
    """Decide about a bucket of another account, or an object that is not the bucket owner's."""
    account = question.principal.account
    owns_object = bool(account) and account == question.object_owner
    if owns_object and (
        not question.is_granted_by_bucket_owner or question.action in _INITIATOR_ACTIONS
    ):
        return "owner"
    if question.is_granted_by_bucket_owner and by_bucket == "allow":
        return "bucket_policy"
    if _is_granted(question.object_acl, OBJECT_PERMISSIONS, question):
        return "object_acl"
    if not question.is_granted_by_bucket_owner:
        return "object_ownership"
    is_granted = _is_granted(question.bucket_acl, BUCKET_PERMISSIONS, question)
    return "bucket_acl" if is_granted else "other_account"


def is_denied_explicitly(question: AccessQuery) -> bool:
    own = (question.user_policies, *question.limits)
    decisions = [_evaluate_policies(policies, question) for policies in own]
    return "deny" in (*decisions, _evaluate_bucket_policy(question))


def could_allow(question: AccessQuery, is_unknown: Callable[[str], bool]) -> bool:
    """Return False if a request is refused whatever values some condition keys have."""

    def at_best(policies: tuple[Policy, ...]) -> tuple[Policy, ...]:
        return tuple(policy.best_case(is_unknown) for policy in policies)

    bucket_policy = question.bucket_policy
    # An Allow that loses a condition may look public, so this is decided with the real policy.
    return not _is_public_access_restricted(question) and decide(
        replace(
            question,
            user_policies=at_best(question.user_policies),
            limits=tuple(map(at_best, question.limits)),
            bucket_policy=bucket_policy and bucket_policy.best_case(is_unknown),
            public_access_block=replace(
                question.public_access_block, restrict_public_buckets=False
            ),
        )
    )


def _evaluate_policies(policies: tuple[Policy, ...], question: AccessQuery) -> Decision:
    policy_query = question.policy_query()
    decisions = {policy.decide(policy_query) for policy in policies}
    if "deny" in decisions:
        return "deny"
    return "allow" if "allow" in decisions else "none"


def _evaluate_bucket_policy(question: AccessQuery) -> Decision:
    if question.bucket_policy is None:
        return "none"
    return question.bucket_policy.decide(question.policy_query(by_name=question.is_same_account))


def _is_public_access_restricted(question: AccessQuery) -> bool:
    """Return whether RestrictPublicBuckets refuses callers outside the account."""
    if not question.public_access_block.restrict_public_buckets or question.is_same_account:
        return False
    return question.bucket_policy is not None and is_public(question.bucket_policy)


def has_empty_acl(acl: Acl | None, ownership: Ownership) -> bool:
    """Return whether a bucket has a list without any grant.

    Even its owner may not write then, until it puts another list.
    """
    return acl is not None and not acl.grants and ownership != "BucketOwnerEnforced"


def _is_granted(acl: Acl | None, permissions: Mapping[str, str], question: AccessQuery) -> bool:
    permission = permissions.get(question.action)
    if acl is None or permission is None or question.ownership == "BucketOwnerEnforced":
        return False
    if question.public_access_block.ignore_public_acls:
        acl = without_public_grants(acl)
    return allows(acl, question.principal, permission)
