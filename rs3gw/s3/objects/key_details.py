"""Tells the team of a bucket whose named key protects one of its objects."""

from collections.abc import Mapping
from dataclasses import dataclass

from rs3gw.common.crypto import named_keys
from rs3gw.s3.member_access import current_actor
from rs3gw.storage.models import Bucket


@dataclass(frozen=True, slots=True, kw_only=True)
class ObjectEncryptionKey:
    """The named key of an object. Members get no `arn` of another team's key."""

    account: str
    arn: str
    state: str
    warning: str


def describe(encryption: Mapping[str, str], bucket: Bucket) -> ObjectEncryptionKey | None:
    if not named_keys.protects(encryption):
        return None
    account, arn = encryption.get("account", ""), encryption.get("arn", "")
    state, is_foreign = named_keys.service().state_of(arn), account != bucket.owner
    warnings = []
    if state != "enabled":
        warnings.append(f"Nobody can read this object: its key is {state.replace('_', ' ')}.")
    if is_foreign:
        warnings.append(
            f"The key belongs to the team {account}, which decides whether the object can be read. "
            "To demand your own key for new objects, name it in the bucket's default encryption "
            "and in its policy."
        )
    return ObjectEncryptionKey(
        account=account,
        arn="" if is_foreign and current_actor().member_id else arn,
        state=state,
        warning=" ".join(warnings),
    )
