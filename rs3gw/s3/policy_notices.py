"""Collects the warnings about a policy, and puts them into a header for S3 and STS."""

import logging
import re
from contextlib import suppress
from functools import cache, lru_cache

from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts import cached_users, iam_entities
from rs3gw.s3.core.policies import review, unknown_names
from rs3gw.s3.core.policies.model import is_public
from rs3gw.s3.core.policies.policy_parser import PolicyError, parse_bucket_policy
from rs3gw.storage.models import Bucket

logger = logging.getLogger(__name__)
HEADER = "x-rs3gw-warning"
# nginx takes 4 KiB for all headers of a response.
HEADER_CHARS_MAX = 1000


def bucket_warnings(text: str, bucket: Bucket) -> list[str]:
    """Return the warnings about a bucket's policy, also about the users that it names."""
    found = review.warnings(text, bucket=bucket.name)
    with suppress(PolicyError):
        policy = parse_bucket_policy(text, bucket=bucket.name)
        block = bucket_settings.for_bucket(bucket).public_access_block
        if block.restrict_public_buckets and is_public(policy):
            found.append(
                "The policy admits nobody outside the bucket's team, because Public access is set "
                "to ignore a public policy (RestrictPublicBuckets)."
            )
        found += unknown_names.warnings(
            policy,
            cached_users.principal_of(bucket.owner),
            cache(lambda: iam_entities.principals_of(bucket.owner)),
        )
    return found


def report(policy: str, *, bucket: Bucket | None = None) -> dict[str, str]:
    """Log the warnings about a bucket's or else a session's policy; return them as headers."""
    found = bucket_warnings(policy, bucket) if bucket else review.warnings(policy)
    text = re.sub(r"[^ -~]", "?", " ".join(found))
    if not text:
        return {}
    if len(text) > HEADER_CHARS_MAX:
        text = f"{text[: HEADER_CHARS_MAX - 3]}..."
    _log_once(f"the bucket {bucket.name}" if bucket else "a session", text)
    return {HEADER: text}


@lru_cache(maxsize=256)
def _log_once(subject: str, text: str) -> None:
    """A program may send the same policy with each of its sessions."""
    logger.warning("a part of the policy of %s has no effect: %s", subject, text)
