"""Appends entries to the audit log, and checks its chain."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from django.db import transaction
from django.db.models import F

from rs3gw.audit.core.difference import differences
from rs3gw.audit.core.hmac_chain import ChainLink, chain_ends_hmac, entry_hmac, find_broken_link
from rs3gw.audit.models import AuditChain, AuditEntry
from rs3gw.common import clock
from rs3gw.common.crypto import secretbox
from rs3gw.common.errors import SealError
from rs3gw.common.logs.audit_trail import Change

PURPOSE = "audit-log"
CHUNK_ROWS = 1000
USERNAME_CHARS_MAX = 150
ACTION_MAX = 255


@dataclass(frozen=True, slots=True, kw_only=True)
class Action:
    """An action to record.

    Attributes:
        who: Name of the person, "" if unknown.
        via: `page`, `api`, `s3`, `iam` or `command`.
        action: Method and path, or the command.
        outcome: `done`, `refused` or `failed`.
        status: HTTP status; 0 for commands.
    """

    who: str
    via: str
    address: str = ""
    action: str
    outcome: str = "done"
    status: int = 0
    changes: Sequence[Change] = ()


@dataclass(frozen=True, slots=True)
class CheckResult:
    """The result of a check; `broken_at` is the first changed or missing entry."""

    entries: int
    broken_at: int | None


def record(entry: Action) -> None:
    changes = [
        {
            "what": change.what,
            "name": change.name,
            "fields": differences(change.before, change.after, sealed_prefix=secretbox.PREFIX),
        }
        for change in entry.changes
    ]
    row = AuditEntry(
        at=clock.utcnow().replace(microsecond=0),
        who=_sanitize(entry.who, USERNAME_CHARS_MAX),
        via=entry.via,
        address=entry.address[:64],
        action=_sanitize(entry.action, ACTION_MAX),
        outcome=entry.outcome,
        status=entry.status,
        changes=changes,
    )
    with transaction.atomic():
        AuditChain.objects.get_or_create(pk=1)
        # The first write takes the lock, so numbers have no gaps.
        AuditChain.objects.filter(pk=1).update(count=F("count") + 1)
        chain = AuditChain.objects.get(pk=1)
        key = key_of(chain)
        row.number = chain.count
        # If somebody changed the ends, break the chain here: every later check then reports it.
        chain.count -= 1
        previous = chain.code if are_chain_ends_intact(key, chain) else "moved"
        row.code = entry_hmac(key, previous, row.number, _signed_content(row))
        row.save(force_insert=True)
        chain.count, chain.code = row.number, row.code
        chain.sealed_key = chain.sealed_key or secretbox.seal(key, purpose=PURPOSE)
        chain.ends_code = ends_code(key, chain)
        chain.save()


def verify_chain() -> CheckResult:
    """Check the whole chain."""
    chain = AuditChain.objects.filter(pk=1).first()
    if chain is None:
        return CheckResult(0, None)
    kept, key = chain.count - chain.trimmed_count, key_of(chain)
    broken = find_broken_link(key, chain.trimmed_code, chain.trimmed_count + 1, _chain_links())
    if broken is None:
        last = AuditEntry.objects.first()
        code, number = (last.code, last.number) if last else (chain.trimmed_code, chain.count)
        if (code, number) != (chain.code, chain.count) or not are_chain_ends_intact(key, chain):
            broken = (last.number if last else chain.trimmed_count) + 1
    return CheckResult(kept, broken)


def _chain_links() -> Iterator[ChainLink]:
    rows = AuditEntry.objects.order_by("number").iterator(chunk_size=CHUNK_ROWS)
    return (ChainLink(row.number, _signed_content(row), row.code) for row in rows)


def _signed_content(row: AuditEntry) -> dict[str, Any]:
    names = ("who", "via", "address", "action", "outcome", "status", "changes")
    return {"at": int(row.at.timestamp()), **{name: getattr(row, name) for name in names}}


def _sanitize(text: str, chars_max: int) -> str:
    """Replace control characters, which could forge lines of an export."""
    if text.isprintable():
        return text[:chars_max]
    return "".join(char if char.isprintable() else "�" for char in text[:chars_max])


def ends_code(key: bytes, chain: AuditChain) -> str:
    trimmed, newest = (chain.trimmed_count, chain.trimmed_code), (chain.count, chain.code)
    return chain_ends_hmac(key, trimmed, newest)


def are_chain_ends_intact(key: bytes, chain: AuditChain) -> bool:
    return chain.count == 0 or chain.ends_code == ends_code(key, chain)


def key_of(chain: AuditChain) -> bytes:
    """Return the key of a chain.

    If the key that encrypted it is gone, the log continues, and a check reports it from there.
    """
    with suppress(SealError):
        if chain.sealed_key:
            return secretbox.unseal(chain.sealed_key, purpose=PURPOSE)
    return secretbox.derive_key(secretbox.node_secrets()[-1], PURPOSE)
