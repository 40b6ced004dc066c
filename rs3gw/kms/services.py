"""Creates and changes keys, for the admin, REST, commands and the configuration file."""

import threading
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from django.conf import settings
from django.db import transaction

from replication.core.events import ReplicationEvent
from replication.core.job_state import JobSpec
from replication.jobs import controls
from replication.log.writes.register_writes import change_register, write_register, write_registers
from replication.log.writes.write_modes import wait_for_members
from replication.models import CopyKind
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.kms import key_secrets, stored_keys
from rs3gw.kms.core import key_names
from rs3gw.kms.key_registers import KEYS, SECRETS, KeyValue, SecretValue
from rs3gw.kms.stored_keys import Key, KeyState
from rs3gw.people import current_login, members
from rs3gw.s3 import standby_refusals
from rs3gw.s3.accounts import memberships
from rs3gw.s3.core.policies.account_numbers import derive_number

# Of the staff, only admins have it.
PERMISSION = "s3.change_accesskey"
KEYS_MAX = 100
VERSIONS_MAX = 100
# An admin's disabling outweighs what owners do at another site meanwhile.
ADMIN_WEIGHT = 1_000_000
_creating_default = threading.Lock()


class BadKeyRequest(Rs3gwError):
    code = "InvalidArgument"


class KeyConflict(Rs3gwError):
    code = "Conflict"


class NoSuchEncryptionKey(Rs3gwError):
    code = "NoSuchEncryptionKey"
    default_message = "There is no such encryption key. List the keys to see their names."


def owned_accounts() -> Sequence[str] | None:
    """Return the accounts whose keys the acting member manages; None for staff and commands."""
    person = current_login.person()
    return members.owned_accounts(person) if members.is_member(person) else None


def visible_keys() -> list[Key]:
    owned = owned_accounts()
    keys = (key for key in stored_keys.all_keys() if key.state is not KeyState.DELETED)
    return [key for key in keys if owned is None or key.owner in owned]


def get(account: str, name: str) -> Key:
    """Return a key by name or ID. One of a deleted account has only its ID."""
    if not (account + name).isprintable():
        raise NoSuchEncryptionKey
    owned = owned_accounts()
    key = stored_keys.by_name(account).get(name) or stored_keys.by_id(name)
    if key is None or key.value.account != account or not (owned is None or key.owner in owned):
        raise NoSuchEncryptionKey
    return key


def create(
    account: str, name: str, *, vault_key: str = "", aliases: Sequence[str] = (), author: str
) -> Key:
    owned = owned_accounts()
    if owned is not None and account not in owned:
        raise members.NotForMember("You own no such team.")
    if owned is not None and vault_key:
        raise members.NotForMember("Only an admin can give a team a key of Vault.")
    _require_active_team(account)
    memberships.check_accounts([account])
    try:
        name, vault_key = key_names.check_name(name), key_names.check_vault_key(vault_key)
    except ValueError as error:
        raise BadKeyRequest(str(error)) from None
    _free_names(account, [name])
    if len({key.id for key in stored_keys.by_name(account).values()}) >= KEYS_MAX:
        raise KeyConflict(f"A team has at most {KEYS_MAX} encryption keys. Delete one first.")
    return _store_new(account, name, vault_key, _free_names(account, aliases), author)


def create_default(account: str) -> Key:
    with _creating_default:
        known = stored_keys.find(account, "")
        return known or _store_new(account, key_names.DEFAULT_NAME, "", [], "")


def _store_new(account: str, name: str, vault_key: str, aliases: list[str], author: str) -> Key:
    # Nodes that make the same key at once make one key with two versions.
    ended = (k for k in stored_keys.of_account(account) if k.value.deletion or not k.owner)
    earlier = sum(key.value.name == name for key in ended)
    identity = f"{settings.RS3GW_REGION}/{account}/{name}/{vault_key}/{earlier}"
    key_id = str(uuid.uuid5(uuid.NAMESPACE_OID, identity))
    value = KeyValue(
        account=account,
        name=name,
        arn=key_names.arn(settings.RS3GW_REGION, derive_number(account), key_id),
        vault_key=vault_key,
        created_ms=max(clock.now_ms(), stored_keys.account_deleted_ms(account) + 1),
        aliases=aliases,
    )
    store_secrets(key_secrets.new_version(key_id, vault_key, 1), author)
    _tell_members(write_register(KEYS, key_id, value, author=author))
    return _reread(key_id)


def change(
    key: Key, *, aliases: Sequence[str] | None = None, is_enabled: bool | None = None, author: str
) -> Key:
    """Disabling may be urgent, so a standby accepts it from owners too."""
    value = key.value
    if aliases is not None:
        _require_active_team(value.account)
        value = replace(value, aliases=_free_names(value.account, aliases, key))
    if is_enabled:
        require_control(key)
        if value.deletion:
            raise KeyConflict(f"Cancel the deletion of {key.label} first.")
        value = replace(value, is_enabled=True, is_closed_by_admin=False)
    elif is_enabled is not None:
        value = disabled(value)
    return save(key, value, author)


def disable_all_named(account: str, name: str, *, author: str) -> Key:
    """Two regions can each have made a key of one name. An ID means one key only."""
    key = change(get(account, name), is_enabled=False, author=author)
    for other in stored_keys.of_account(account):
        if other.owner and other.id != key.id and other.value.name == name:
            change(other, is_enabled=False, author=author)
    return key


def disabled(value: KeyValue) -> KeyValue:
    is_admin = owned_accounts() is None
    return replace(
        value,
        is_enabled=False,
        is_closed_by_admin=value.is_closed_by_admin or is_admin,
        revoked=value.revoked + (ADMIN_WEIGHT if is_admin else 1),
    )


def rotate(key: Key, *, author: str) -> Key:
    """Add a version for new objects, and start the job that wraps the older ones again."""
    _require_active_team(key.value.account)
    if key.state is not KeyState.ENABLED:
        raise KeyConflict(f"Enable {key.label} before you rotate it.")
    # A key with all its versions must still be able to follow the keyring and Vault.
    if len(key.versions) < VERSIONS_MAX:
        number = max(map(key.number_of, key.versions), default=0) + 1
        store_secrets(key_secrets.new_version(key.id, key.value.vault_key, number), author)
    controls.start(rewrap_job(key), f"{key.label} was rotated", author=author, restart=True)
    return _reread(key.id)


def rewrap_job(key: Key) -> JobSpec:
    return JobSpec(kind=CopyKind.REWRAP, key=key.id)


def save(key: Key, value: KeyValue, author: str) -> Key:
    if event := change_register(KEYS, key.id, key.value, value, author=author):
        _tell_members(event)
    return _reread(key.id)


def store_secrets(values: Mapping[str, SecretValue], author: str) -> None:
    for event in write_registers(SECRETS, values, author=author):
        _tell_members(event)


def _require_active_team(account: str) -> None:
    """Refuse a member whose team is disabled, or writes in another region."""
    if owned_accounts() is not None:
        memberships.require_enabled(current_login.person(), account)
        standby_refusals.refuse_account_change(account)


def require_control(key: Key) -> None:
    """Refuse an owner to enable, delete or keep a key that is out of their hands."""
    _require_active_team(key.value.account)
    if key.value.is_closed_by_admin and owned_accounts() is not None:
        raise members.NotForMember("An admin has disabled this key. Ask an admin.")


def _free_names(account: str, names: Sequence[str], own: Key | None = None) -> list[str]:
    try:
        checked = key_names.check_aliases(list(names))
    except ValueError as error:
        raise BadKeyRequest(str(error)) from None
    for name in checked:
        other = stored_keys.by_name(account).get(name)
        if other and not (own and other.id == own.id):
            pending = ", which is pending deletion" if other.value.deletion else ""
            raise KeyConflict(f"{name} already names {other.label}{pending}. Choose another name.")
    return checked


def _tell_members(event: ReplicationEvent) -> None:
    """An object that reached other nodes before its key would be lost with this node."""
    transaction.on_commit(partial(wait_for_members, event))


def _reread(key_id: str) -> Key:
    key = stored_keys.by_id(key_id)
    assert key is not None
    return key
