"""Warns on the admin's overview page about access keys from MinIO that need a decision.

When a node takes over a MinIO, it imports MinIO's access keys and public buckets. MinIO may have
blocked some of them by means that rs3gw lacks, such as an authorization plugin. `key_decisions`
lists these doubtful cases as the *review*, and the warnings last until an admin has decided.

A `Finding` is one warning on the overview. Its text comes from a constant in `declared`.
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
    """Return the warnings about the access keys and public buckets that came from MinIO.

    Each of these fields of the review gives one warning if it is set:

    - `to_review` counts the keys and public buckets that work here, although MinIO may have refused
      them.
    - `is_unknown` says that the review is incomplete, and that no admin has accepted that.
    - `held` counts the keys that were imported disabled, although MinIO may have admitted them.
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
