"""Orders, cancels and approves the deletion of keys. `key_erasure` carries it out."""

from dataclasses import replace

from django.conf import settings

from replication.log.writes.register_writes import repeat_write, write_register
from replication.regions.standby.held_changes import APPROVED, REJECTED, WAITING
from rs3gw.audit import services as audit
from rs3gw.common import clock
from rs3gw.common.crypto.named_keys import HeldDeletion
from rs3gw.kms import deletion_authors, deletion_orders, key_usage, services, version_checks
from rs3gw.kms.deletion_orders import ENDED, Order
from rs3gw.kms.key_registers import CONSENTS, SECRETS, Consent, Deletion
from rs3gw.kms.services import BadKeyRequest, KeyConflict
from rs3gw.kms.stored_keys import Key, KeyState
from rs3gw.people import current_login
from rs3gw.s3.member_access import current_actor

DAYS_MIN, DAYS, DAYS_MAX = 7, 30, 365


def preview(key: Key, seconds_max: float = key_usage.COUNT_SECONDS_MAX) -> key_usage.Protected:
    """Return what erasing a key takes, and what keeps the acting person from ordering that."""
    found = key_usage.protected_by(key, seconds_max)
    if found.objects:
        found.obstacle = version_checks.first_refusal(key, current_actor(), seconds_max / 2)
    if found.locked_objects and not found.obstacle:
        # In its time, the count gets further than the check.
        found.obstacle = "It protects objects under a retention or a legal hold."
    return found


def schedule(key: Key, *, wait_days: int = DAYS, loses_objects: bool = False, author: str) -> Key:
    """Disable a key now, and erase it after some days."""
    services.require_control(key)
    current_login.require_own_person("delete encryption keys")
    if not DAYS_MIN <= wait_days <= DAYS_MAX:
        raise BadKeyRequest(f"A deletion waits {DAYS_MIN} to {DAYS_MAX} days.")
    former = deletion_orders.find(key.id)
    if key.value.deletion and not (former and former.state == ENDED):
        raise KeyConflict(f"The deletion of {key.label} is already scheduled.")
    found = preview(key)
    _refuse_for(key, found.obstacle)
    if found.is_needed and not loses_objects:
        raise KeyConflict(
            f"{key.label} protects {found.losses}, which nobody can read without it. To go on: "
            f"rs3gw encryption-keys delete {key.value.account} {key.value.name} --loses-objects"
        )
    asked = Deletion(
        asked_ms=clock.now_ms(), days=wait_days, region=settings.RS3GW_REGION, author=author
    )
    consent = _consent(asked, APPROVED, author)
    consent["ordered_by"] = deletion_authors.acting_now(key)
    consent["loses_objects"] = loses_objects
    write_register(CONSENTS, key.id, consent, author=author)
    return services.save(key, replace(services.disabled(key.value), deletion=asked), author)


def cancel(key: Key, *, author: str) -> Key:
    """Keep a key, disabled. A region that has erased it meanwhile gets it back."""
    services.require_control(key)
    if key.state is not KeyState.PENDING_DELETION:
        raise KeyConflict(f"{key.label} is not pending deletion.")
    return _keep(key, author)


def cancel_ended_orders() -> None:
    """Cancel the orders, and withdraw the approvals, of people who have lost their rights."""
    for order in deletion_orders.all_orders():
        key, approver = order.key, order.consent.get("approved_by")
        if order.state == ENDED:
            _keep(key, "")
            action = f"keep the encryption key {key.label}: its deletion has ended with its author"
            audit.record(audit.Action(who=order.asked["author"], via="command", action=action))
        elif approver and not deletion_authors.is_entitled(approver, key):
            _decide(order, WAITING, "")


def held_deletions() -> list[HeldDeletion]:
    orders = deletion_orders.all_orders()
    return [order.as_held() for order in orders if order.state in (WAITING, REJECTED)]


def decide_deletion(change_id: str, state: str, author: str) -> HeldDeletion | None:
    """Approve or reject a deletion for this region; return None if the ID names none."""
    for order in deletion_orders.all_orders():
        if order.id == change_id and order.state != ENDED:
            if state == APPROVED:
                _require_may_approve(order.key)
            _decide(order, state, author)
            return order.as_held()._replace(state=state, decided_by=author, reason="")
    return None


def _require_may_approve(key: Key) -> None:
    current_login.require_own_person("approve held changes")
    # Kept deletes end by themselves, and the erasure waits for that.
    _refuse_for(key, version_checks.first_refusal(key, current_actor(), skips_deleted=True))


def _decide(order: Order, state: str, author: str) -> None:
    consent = _consent(order.asked, state, author)
    if orderer := order.consent.get("ordered_by"):
        consent["ordered_by"] = orderer
    if state == APPROVED:
        consent["approved_by"] = deletion_authors.acting_now(order.key)
    write_register(CONSENTS, order.key.id, consent, author=author)


def _consent(asked: Deletion, state: str, author: str) -> Consent:
    return Consent(
        deletion=asked,
        state=state,
        decided_by=author,
        decided_ms=clock.to_ms(clock.utcnow()),
        restore=deletion_orders.last_restore(),
    )


def _keep(key: Key, author: str) -> Key:
    write_register(CONSENTS, key.id, None, author=author)
    kept = services.save(key, replace(key.value, deletion=None), author)
    for write in SECRETS.current(name__startswith=f"{key.id}/"):
        if write.json:
            repeat_write(write, author=author)
    return kept


def _refuse_for(key: Key, obstacle: str) -> None:
    if obstacle:
        raise KeyConflict(
            f"{key.label} cannot be deleted. {obstacle} Delete it when that has ended, or disable "
            "it."
        )
