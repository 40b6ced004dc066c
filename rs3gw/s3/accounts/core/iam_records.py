"""How the users, groups and policies that an account makes through IAM are stored.

They are ordinary registers. Their IDs hold the account, the first name and a random part, so they
are readable, survive a rename, and are never used twice.
"""

import json
import re
from collections.abc import Mapping
from hashlib import sha256
from typing import Any, TypedDict

USER_PREFIX = "iam="
USER_ID_PATTERN = f"^{USER_PREFIX}.+=[0-9a-f]{{12}}$"
RANDOM_CHARS = 12
BUILT_IN_PREFIX = "aws:"
# The name of an admin's policy has no colon, and neither has a name in a request to STS.
_OWNED_ID = re.compile(r"iam:([^:]+):[^:]+:[0-9a-f]{12}")
_BUILT_IN_ACTIONS = {
    "AdministratorAccess": ["*"],
    "AmazonS3FullAccess": ["s3:*"],
    "AmazonS3ReadOnlyAccess": ["s3:Get*", "s3:List*"],
    "IAMFullAccess": ["iam:*"],
    "IAMReadOnlyAccess": ["iam:Get*", "iam:List*"],
}
BUILT_IN_POLICIES = {
    BUILT_IN_PREFIX + name: json.dumps(
        {
            "Version": "2012-10-17",
            "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "*"}],
        }
    )
    for name, actions in _BUILT_IN_ACTIONS.items()
}


class Details(TypedDict, total=False):
    """The field `iam` of a register. Tags are pairs, as a key may look like a field's name."""

    name: str
    path: str
    tags: list[list[str]]
    created_at_ms: int
    description: str
    default_version: str
    last_version: int
    updated_at_ms: int


class PolicyVersion(TypedDict):
    document: str
    created_at_ms: int


def new_user_id(account: str, name: str, random_hex: str) -> str:
    readable = f"{account[:20]}={name.replace(',', '_')}"[:47]
    return f"{USER_PREFIX}{readable}={random_hex[:RANDOM_CHARS]}"


def path_and_name(details: Details) -> str:
    return f"{details.get('path', '/')[1:]}{details.get('name', '')}"


def is_iam_user(user_id: str) -> bool:
    return re.fullmatch(USER_ID_PATTERN, user_id) is not None


def owned_prefix(account: str) -> str:
    return f"iam:{account}:"


def new_owned_id(account: str, name: str, random_hex: str) -> str:
    """Return the ID for a group or policy of an account."""
    return f"{owned_prefix(account)}{name[:40]}:{random_hex[:RANDOM_CHARS]}"


def owner_of(name: str) -> str:
    """Return the account of a group or policy; "" for an admin's, and for a built-in one."""
    match = _OWNED_ID.fullmatch(name)
    return match[1] if match else ""


def is_of_iam(name: str) -> bool:
    """Return whether a group or policy is an account's or built in, and so not an admin's."""
    return name in BUILT_IN_POLICIES or bool(owner_of(name))


def author_name(caller: str, access_key_id: str) -> str:
    """Return the author of a change through IAM. No person's name has parentheses."""
    return f"{caller[:40]} ({access_key_id[:20]})"


def is_iam_author(author: str) -> bool:
    return re.fullmatch(r".+ \([\w.@-]{3,20}\)", author) is not None


def digest(document: str) -> str:
    return sha256(document.encode(errors="replace")).hexdigest()[:32]


def inline_names(user: Mapping[str, Any] | None) -> set[str]:
    """Return the inline policies in a user's register whose present text came through IAM."""
    texts, digests = (user or {}).get("policies", {}), (user or {}).get("iam_policies", {})
    return {name for name in digests if name in texts and digests[name] == digest(texts[name])}
