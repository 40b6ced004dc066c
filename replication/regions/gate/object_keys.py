"""Checks the named key of an object that arrives, or wraps it for the key that its rule names."""

from django.conf import settings

from replication.core.events import EventKind, ReplicationEvent
from replication.core.rules import REPLICA_KEY
from replication.regions.agreed import pairing_keys
from replication.regions.agreed.secrets_between_regions import (
    REPLICA_PURPOSE,
    encryption_headers,
    with_encryption,
)
from replication.regions.core.shares import Share
from rs3gw.common.crypto import named_keys, secretbox
from rs3gw.common.errors import SealError
from rs3gw.common.slots import Slot
from rs3gw.storage.models import Bucket

default_key_arn: Slot[[Bucket], str] = Slot()


def admit(
    event: ReplicationEvent, region: str, account: str = "", foreign_bucket: Bucket | None = None
) -> ReplicationEvent:
    """Return an event as it is stored here; raises `SealError`.

    Args:
        account: The owner of its source.
        foreign_bucket: Its destination, if that belongs to another account.
    """
    sent = encryption_headers(event)
    if not named_keys.protects(sent):
        return event
    keys, kept = named_keys.service(), {n: str(v) for n, v in sent.items() if n != "sealed"}
    if event.kind != EventKind.PUT_OBJECT:
        return with_encryption(event, kept)
    if reference := kept.get(REPLICA_KEY):
        if foreign_bucket:
            account = foreign_bucket.owner
            if keys.arn_of(account, reference) != (default_key_arn(foreign_bucket) or None):
                raise SealError("A rule to another account can name only its bucket's default key.")
        secrets = pairing_keys.accepted_secrets(region)
        data_key = secretbox.unseal_with_any(secrets, sent["sealed"], purpose=REPLICA_PURPOSE)
        wrapped = keys.wrap(data_key, account, reference, kept.get("context", ""))
        return with_encryption(event, wrapped)
    if Share.USERS not in pairing_keys.agreed_shares(region):
        raise SealError(
            f"{settings.RS3GW_REGION} does not have the object's encryption key. Let the regions "
            "share users, or let the rule name a key of the destination."
        )
    keys.require_known(kept)
    return with_encryption(event, kept)
