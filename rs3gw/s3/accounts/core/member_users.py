"""A membership is a user of the team's account, whose inline policy is named after the role."""

import json
import re
from collections.abc import Collection
from hashlib import sha256

from rs3gw.people.core.roles import TeamRole

PREFIX = "member="
USER_ID_PATTERN = f"^{PREFIX}[0-9a-f]{{24}}=[0-9a-f]{{24}}$"
_READ = (
    *("s3:ListAllMyBuckets", "s3:ListBucket*", "s3:ListMultipartUploadParts", "s3:GetObject*"),
    *("s3:GetBucketLocation", "s3:GetBucketVersioning", "s3:GetBucketObjectLockConfiguration"),
)
# Without access lists, locks and deletes of versions: a writer publishes nothing, and cannot
# erase what a bucket keeps.
_WRITE = (
    *("s3:PutObject", "s3:DeleteObject", "s3:AbortMultipartUpload", "s3:CreateBucket"),
    *("s3:PutObject*Tagging", "s3:DeleteObject*Tagging"),
)
_ACTIONS = {TeamRole.READER: _READ, TeamRole.WRITER: _READ + _WRITE, TeamRole.OWNER: ("s3:*",)}


def user_id(member_id: str, account: str) -> str:
    return id_prefix(member_id) + id_suffix(account)


def id_suffix(account: str) -> str:
    return sha256(account.encode()).hexdigest()[:24]


def id_prefix(member_id: str) -> str:
    return f"{PREFIX}{member_id}="


def member_id_in(text: str) -> str:
    """Return the member whose user has this ID; "" for any other user."""
    return text.split("=")[1] if re.fullmatch(USER_ID_PATTERN, text) else ""


def policy_name(role: TeamRole) -> str:
    return f"team-{role}"


def policy_text(role: TeamRole) -> str:
    statement = {"Effect": "Allow", "Action": _ACTIONS[role], "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


def role_in(policy_names: Collection[str]) -> TeamRole | None:
    return next((role for role in TeamRole if policy_name(role) in policy_names), None)
