"""The functions that lower packages call, as `named_keys.service()`."""

from rs3gw.kms.data_keys import require_known, unwrap, wrap
from rs3gw.kms.key_deletion import decide_deletion, held_deletions
from rs3gw.kms.key_erasure import erase_due_keys, objection, pending_deletions
from rs3gw.kms.key_trials import recent_problems, try_on_this_node
from rs3gw.kms.key_usage import labels_of
from rs3gw.kms.secret_repair import compare_with_region, resend_intact_secrets, secret_digests
from rs3gw.kms.stored_keys import arn_of, is_disabled, state_of, usable_names

__all__ = [
    "arn_of", "compare_with_region", "decide_deletion", "erase_due_keys", "held_deletions",
    "is_disabled", "labels_of", "objection", "pending_deletions", "recent_problems",
    "require_known", "resend_intact_secrets", "secret_digests", "state_of", "try_on_this_node",
    "unwrap", "usable_names", "wrap",
]  # fmt: skip
