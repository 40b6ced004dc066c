"""The keys that are pending deletion, and whether this region's consent to each still counts."""

from dataclasses import dataclass, replace
from datetime import datetime

from django.conf import settings

from replication.regions.agreed import region_identity, rollback_records
from replication.regions.standby.held_changes import APPROVED, REJECTED, WAITING
from rs3gw.common import absences, clock, node_confirmation
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.crypto.named_keys import HeldDeletion
from rs3gw.kms import deletion_authors, erasure_attempts, stored_keys
from rs3gw.kms.erasure_attempts import Attempt
from rs3gw.kms.key_registers import CONSENTS, Author, Consent, Deletion
from rs3gw.kms.stored_keys import Key

ENDED = "ended"
# A node cannot tell a long absence from a wrong clock. It believes the wait and this much more.
UNSEEN_DAYS_MAX = 30
_DAY_MS = 86_400_000
_RESTORED = "The order comes from a backup, and may have been cancelled since."


@dataclass(frozen=True, slots=True)
class Order:
    """The deletion of a key, as this region sees it.

    Attributes:
        state: That of a held change, or `ENDED`.
        reason: Why it is not approved.
        author: With whose rights the objects are erased, if it is approved.
    """

    key: Key
    consent: Consent
    state: str
    reason: str = ""
    author: Author | None = None

    @property
    def asked(self) -> Deletion:
        return self.consent["deletion"]

    @property
    def id(self) -> str:
        return f"key-{self.key.id}-{self.asked['asked_ms']:x}"

    @property
    def due_at(self) -> datetime | None:
        """When the wait ends on this node, for which a long absence does not count."""
        if self.key.deletes_at is None:
            return None
        ends_ms = clock.to_ms(self.key.deletes_at)
        return clock.from_ms(absences.end_of_wait_ms(self.asked["asked_ms"], ends_ms))

    @property
    def is_due(self) -> bool:
        return bool(self.due_at and self.due_at <= clock.utcnow())

    @property
    def last_attempt(self) -> Attempt:
        """This node's last attempt, or else the consent."""
        decided = Attempt(self.consent.get("decided_ms", self.asked["asked_ms"]))
        return max(decided, erasure_attempts.read().get(self.id, decided))

    def as_held(self) -> HeldDeletion:
        return HeldDeletion(
            id=self.id,
            key=self.key.label,
            region=self.asked["region"],
            author=self.asked["author"],
            asked_ms=self.asked["asked_ms"],
            state=self.state,
            decided_by="" if self.state == WAITING else self.consent["decided_by"],
            reason=self.reason,
        )


def all_orders() -> list[Order]:
    """Return all orders. An idle node reads no disk for it."""
    pending = [key for key in stored_keys.all_keys() if key.value.deletion and key.versions]
    return [_unless_outdated(order) for key in pending if (order := _cached_order(key.id))]


def find(key_id: str) -> Order | None:
    order = _read_order(key_id)
    return order and _unless_outdated(order)


def last_restore() -> str:
    """Return a text that changes whenever this region has lost changes; "" if it never has."""
    own = region_identity.load_own()
    return own.id if own.lost_before_hlc else ""


def _read_order(key_id: str) -> Order | None:
    key, consent = stored_keys.by_id(key_id), CONSENTS.read(key_id)
    if key is None or not (asked := key.value.deletion) or not key.versions:
        return None
    if consent is None or consent["deletion"] != asked:
        consent = Consent(deletion=asked, state=WAITING, decided_by="")
    return _judge(key, consent)


_cached_order = cached_while_quiet(_read_order)


def _judge(key: Key, consent: Consent) -> Order:
    asked, name, orderer = consent["deletion"], consent["decided_by"], consent.get("ordered_by")
    if orderer and not deletion_authors.is_entitled(orderer, key):
        return Order(key, consent, ENDED, f"The order has ended with {asked['author']}'s rights.")
    if consent["state"] == REJECTED:
        return Order(key, consent, REJECTED, f"{name} has rejected the deletion.")
    if consent["state"] != APPROVED:
        is_own = asked["region"] == settings.RS3GW_REGION
        return Order(key, consent, WAITING, "" if is_own else f"{asked['region']} has deleted it.")
    author = consent.get("approved_by") or orderer
    author = author or deletion_authors.named(key, name, asked["asked_ms"])
    if author is None or not deletion_authors.is_entitled(author, key):
        return Order(key, consent, WAITING, f"The consent of {name} no longer counts.")
    if consent.get("restore", "") != last_restore():
        return Order(key, consent, WAITING, _RESTORED)
    return Order(key, consent, APPROVED, author=author)


def _unless_outdated(order: Order) -> Order:
    if order.state != APPROVED:
        return order
    if not node_confirmation.is_confirmed() or rollback_records.open_records():
        return replace(order, state=WAITING, reason=_RESTORED, author=None)
    days = (clock.to_ms(clock.utcnow()) - order.last_attempt.at_ms) // _DAY_MS
    if days > order.asked["days"] + UNSEEN_DAYS_MAX:
        reason = f"By this node's clock, the order was last checked {days:,} days ago. Is it right?"
        return replace(order, state=WAITING, reason=reason, author=None)
    return order
