"""Warns on the admin's overview about imported access keys that MinIO may have locked out.

A "finding" is one line of the overview, made from a condition in `declared`. The warnings last
until an admin has decided about the keys (see `key_decisions`).
"""

from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.web.buttons import Button
from rs3gw.conditions.core import declared
from rs3gw.conditions.core.condition import Finding
from rs3gw.importing.minio import key_decisions

_SHOW_KEYS = Button("Show the keys", "admin:minio")
# The review of the keys, cached until the database changes.
_review = cached_while_quiet(key_decisions.current)


def findings() -> list[Finding]:
    """Return a finding for each of three cases that applies.

    Keys may work although MinIO may have refused them, the review may be incomplete, or keys may be
    "held": they arrived turned off although MinIO may have admitted them.
    """
    review, found = _review(), []
    if review.to_review:
        found.append(
            declared.MINIO_KEYS_TO_REVIEW.finding(buttons=[_SHOW_KEYS], value=review.to_review)
        )
    if review.is_unknown:
        found.append(declared.MINIO_KEYS_UNKNOWN.finding(buttons=[_SHOW_KEYS]))
    if review.held:
        found.append(declared.MINIO_KEYS_HELD.finding(buttons=[_SHOW_KEYS], value=review.held))
    return found
