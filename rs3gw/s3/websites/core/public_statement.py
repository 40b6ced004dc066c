"""The policy statement that publishing adds to a bucket, and that unpublishing removes."""

import json
from contextlib import suppress
from typing import Any

from rs3gw.s3.core.errors import S3Error

SID = "PublishedWebsite"


def is_in(policy: str) -> bool:
    with suppress(S3Error):
        return any(map(_is_public_read, _statements(policy)))
    return False


def added_to(policy: str, bucket: str) -> str:
    """Return a policy with the statement. One that somebody has narrowed stays as it is."""
    if is_in(policy):
        return policy
    statement = {
        "Sid": SID,
        "Effect": "Allow",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": f"arn:aws:s3:::{bucket}/*",
    }
    return _with_statements(policy, [*_statements(policy), statement])


def removed_from(policy: str) -> str:
    """Return a policy without the statement; "" if it has no other."""
    if not is_in(policy):
        return policy
    others = [one for one in _statements(policy) if not _is_public_read(one)]
    return _with_statements(policy, others) if others else ""


def _is_public_read(statement: dict[str, Any]) -> bool:
    return (statement.get("Sid"), statement.get("Effect")) == (SID, "Allow")


def _statements(policy: str) -> list[dict[str, Any]]:
    try:
        found = json.loads(policy.encode())["Statement"] if policy else []
        return list(map(dict, found if isinstance(found, list) else [found]))
    except ValueError, LookupError, TypeError:
        raise S3Error("MalformedPolicy", "The policy cannot be read. Replace it first.") from None


def _with_statements(policy: str, statements: list[dict[str, Any]]) -> str:
    document = json.loads(policy.encode()) if policy else {"Version": "2012-10-17"}
    return json.dumps(document | {"Statement": statements}, separators=(",", ":"))
