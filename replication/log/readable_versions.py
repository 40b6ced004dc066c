"""Checks an earlier version before it becomes the current one: it may replace a readable object."""

from replication.log.errors import ControlError
from rs3gw.bodies import body_reads
from rs3gw.common.crypto import named_keys
from rs3gw.common.errors import SealError
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.errors import BodyLost, BodyMissing, BodyStoreDown


class NotRestorable(ControlError):
    """A job skips and names such an object, so that the others need not wait for it."""


def key_problem(encryption: named_keys.Encryption) -> str:
    """Return why a version cannot be decrypted now, or "". Only a client can try its own key."""
    try:
        named_keys.stored_data_key(encryption)
    except SealError as error:
        return error.message
    return ""


def require_key(entry: Entry) -> None:
    if problem := key_problem(entry.headers.encryption):
        raise NotRestorable(problem)


def probe_bytes(entry: Entry) -> None:
    """Raise what a read would. Of parts, which may be thousands, only the first one is read."""
    for number, (sha256, size_bytes) in enumerate(entry.bodies()):
        if not number or not body_reads.has_body(sha256):
            next(body_reads.read_body_range(sha256, size_bytes, 0, min(1, size_bytes)), b"")


def require_bytes(entry: Entry) -> None:
    try:
        probe_bytes(entry)
    except BodyLost:
        raise NotRestorable("The bytes of that version are lost. Choose another one.") from None
    except (BodyMissing, BodyStoreDown) as error:
        raise NotRestorable(error.message) from None
