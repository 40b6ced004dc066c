"""Deletes keys after a wait. Each region erases its own secrets, and only with its own consent."""

from dataclasses import replace

from django.conf import settings

from replication.log.writes.register_writes import repeat_write, write_register
from replication.regions.failover import key_checks
from replication.regions.standby.held_changes import APPROVED, WAITING
from rs3gw.audit import services as audit
from rs3gw.common import clock
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.crypto.named_keys import HeldDeletion
from rs3gw.kms import key_usage, services, stored_keys
from rs3gw.kms.key_registers import CONSENTS, SECRETS, Consent, Deletion
from rs3gw.kms.services import BadKeyRequest, KeyConflict
from rs3gw.kms.stored_keys import Key, KeyState
from rs3gw.people import current_login

DAYS_MIN, DAYS, DAYS_MAX = 7, 30, 365
_consents = cached_while_quiet(CONSENTS.read_all)


def schedule(key: Key, *, wait_days: int = DAYS, loses_objects: bool = False, author: str) -> Key:
    """Disable a key now, and erase it after some days."""
    services.refuse_member_at_standby(key.value.account)
    current_login.require_own_person("delete encryption keys")
    if not DAYS_MIN <= wait_days <= DAYS_MAX:
        raise BadKeyRequest(f"A deletion waits {DAYS_MIN} to {DAYS_MAX} days.")
    if key.value.deletion:
        raise KeyConflict(f"The deletion of {key.label} is already scheduled.")
    found = _require_unlocked(key)
    if (found.objects or not found.is_complete) and not loses_objects:
        raise KeyConflict(
            f"{key.label} protects {found}, which nobody can read without it. To go on: rs3gw "
            f"encryption-keys delete {key.value.account} {key.value.name} --loses-objects"
        )
    asked = Deletion(
        asked_ms=clock.now_ms(), days=wait_days, region=settings.RS3GW_REGION, author=author
    )
    consent = Consent(deletion=asked, state=APPROVED, decided_by=author)
    write_register(CONSENTS, key.id, consent, author=author)
    return services.save(key, replace(services.disabled(key.value), deletion=asked), author)


def cancel(key: Key, *, author: str) -> Key:
    """Keep a key, disabled. A region that has erased it meanwhile gets it back."""
    services.require_may_reopen(key)
    if key.state is not KeyState.PENDING_DELETION:
        raise KeyConflict(f"{key.label} is not pending deletion.")
    write_register(CONSENTS, key.id, None, author=author)
    kept = services.save(key, replace(key.value, deletion=None), author)
    for write in SECRETS.current(name__startswith=f"{key.id}/"):
        repeat_write(write, author=author)
    return kept


def held_deletions() -> list[HeldDeletion]:
    return [held for _, _, held in _pending() if held.state != APPROVED]


def decide_deletion(change_id: str, state: str, author: str) -> HeldDeletion | None:
    """Approve or reject another region's deletion; return None if the ID names none."""
    for key, asked, held in _pending():
        if held.id == change_id:
            if state == APPROVED:
                current_login.require_own_person("approve held changes")
                _require_unlocked(key)
            consent = Consent(deletion=asked, state=state, decided_by=author)
            write_register(CONSENTS, key.id, consent, author=author)
            return held._replace(state=state, decided_by=author)
    return None


def due_deletions() -> dict[str, str]:
    """Return the labels of the keys that this node would erase now, by their deletions' IDs."""
    return {
        held.id: key.label
        for key, _, held in _pending()
        if held.state == APPROVED and key.deletes_at and key.deletes_at <= clock.utcnow()
    }


def erase_due_keys() -> None:
    due = due_deletions()
    for key, _, held in _pending():
        # Objects can be locked during the wait.
        is_free = held.id in due and not key_usage.has_locked_objects(key)
        if is_free and key_checks.is_due_on_all_nodes(held.id):
            for wrappings in key.versions.values():
                services.store_secrets({name: {} for name in wrappings}, held.decided_by)
            action = f"erase the encryption key {key.label}"
            audit.record(audit.Action(who=held.decided_by, via="command", action=action))


def _pending() -> list[tuple[Key, Deletion, HeldDeletion]]:
    found = []
    for key in stored_keys.all_keys():
        if (asked := key.value.deletion) and key.versions:
            consent = _consents().get(key.id)
            if consent is None or consent["deletion"] != asked:
                consent = Consent(deletion=asked, state=WAITING, decided_by="")
            held = HeldDeletion(
                id=f"key-{key.id}-{asked['asked_ms']:x}",
                key=key.label,
                region=asked["region"],
                author=asked["author"],
                asked_ms=asked["asked_ms"],
                state=consent["state"],
                decided_by=consent["decided_by"],
            )
            found.append((key, asked, held))
    return found


def _require_unlocked(key: Key) -> key_usage.Protected:
    found = key_usage.protected_by(key)
    if found.locked_objects:
        raise KeyConflict(
            f"{key.label} protects objects under a retention or a legal hold: "
            f"{found.locked_objects:,}. Delete it when their locks have ended, or disable it."
        )
    return found
