"""The functions that lower packages call, as `named_keys.service()`."""

from rs3gw.kms.data_keys import require_known, unwrap, wrap
from rs3gw.kms.key_deletion import decide_deletion, due_deletions, erase_due_keys, held_deletions
from rs3gw.kms.key_trials import recent_problems, try_on_this_node
from rs3gw.kms.key_usage import labels_in_use
from rs3gw.kms.stored_keys import arn_of, is_disabled, usable_names

__all__ = [
    "arn_of", "decide_deletion", "due_deletions", "erase_due_keys", "held_deletions", "is_disabled",
    "labels_in_use", "recent_problems", "require_known", "try_on_this_node", "unwrap",
    "usable_names", "wrap",
]  # fmt: skip
