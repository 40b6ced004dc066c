"""The action or condition key that a misspelled name probably means."""

from collections.abc import Iterable
from difflib import get_close_matches

from rs3gw.s3.core.policies import action_names
from rs3gw.s3.core.policies.actions import ACTIONS
from rs3gw.s3.core.policies.condition_keys import KEYS

# How alike two names must be, from 0 to 1.
SIMILAR = 0.7
MISSPELLED = 0.87
_NAME_CHARS_MAX = 100
# People often write the name of an operation, or one of MinIO's actions.
_ACTION_FOR = {f"s3:{operation}".lower(): action for operation, action in ACTIONS.items()} | {
    "s3:deletereplicationconfiguration": "s3:PutReplicationConfiguration",
    "s3:forcedeletebucket": "s3:DeleteBucket",
    "s3:listenbucketnotification": "s3:GetBucketNotification",
    "s3:listobject": "s3:ListBucket",
    "s3:listobjectsv2": "s3:ListBucket",
    "s3:putbucket": "s3:CreateBucket",
    "s3:selectobjectcontent": "s3:GetObject",
}


def _closest(name: str, candidates: Iterable[str], cutoff: float) -> str:
    """Compare names without their services; of equal names, that of the same service wins."""
    service, _, wanted = name.lower().rpartition(":")
    ordered = sorted(candidates, key=lambda one: one.startswith(f"{service}:"))
    by_name = {one.partition(":")[2].lower().rstrip("/"): one for one in ordered}
    found = get_close_matches(wanted[:_NAME_CHARS_MAX], by_name, n=1, cutoff=cutoff)
    return by_name[found[0]] if found else ""


def suggest_action(name: str) -> str:
    """Return "" if no action is similar."""
    service = "sts:" if name.lower().startswith("sts:") else "s3:"
    names = (one.name for one in action_names.KNOWN if one.name.startswith(service))
    return _ACTION_FOR.get(name.lower()) or _closest(name.replace("*", ""), names, SIMILAR)


def suggest_key(name: str, cutoff: float = SIMILAR) -> str:
    """Return "" if no condition key is similar."""
    family, _, member = name.partition("/")
    found = _closest(family, (key.name for key in KEYS if key.name != "jwt:"), cutoff)
    return found + (member[:_NAME_CHARS_MAX] or "NAME") if found.endswith("/") else found


def did_you_mean(likely: str) -> str:
    return f" Did you mean {likely}?" if likely else ""
