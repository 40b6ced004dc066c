"""Reports the warnings about a policy that came by S3 or STS, whose answers have no such field."""

import logging
import re
from functools import lru_cache

from rs3gw.s3.core.policies import review

logger = logging.getLogger(__name__)
HEADER = "x-rs3gw-warning"
# nginx takes 4 KiB for all headers of a response.
HEADER_CHARS_MAX = 1000


def report(policy: str, *, bucket: str = "") -> dict[str, str]:
    """Log the warnings about a bucket's or else a session's policy; return them as headers."""
    text = re.sub(r"[^ -~]", "?", " ".join(review.warnings(policy, bucket=bucket)))
    if not text:
        return {}
    if len(text) > HEADER_CHARS_MAX:
        text = f"{text[: HEADER_CHARS_MAX - 3]}..."
    _log_once(f"the bucket {bucket}" if bucket else "a session", text)
    return {HEADER: text}


@lru_cache(maxsize=256)
def _log_once(subject: str, text: str) -> None:
    """A program may send the same policy with each of its sessions."""
    logger.warning("a part of the policy of %s has no effect: %s", subject, text)
