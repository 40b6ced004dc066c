"""Ties a member's keys to the login and the token that made them. Other keys are an account's."""

from hashlib import sha256

from rs3gw.common import cache, clock
from rs3gw.people import current_login, members, sources
from rs3gw.s3.accounts.account_registers import KEYS, KeyValue
from rs3gw.s3.accounts.core import member_users
from rs3gw.s3.models import AccessKey


def with_sources(value: KeyValue) -> KeyValue:
    """Return a new key with its sources, if a member is making it for themselves."""
    member_id = member_users.member_id_in(value["owner"])
    if not member_id or member_id != members.member_id_of(current_login.person()):
        return value
    value = {**value, "sources": current_login.sources_now()}
    if ends_at := current_login.ends_at():
        ends_at_ms = clock.to_ms(ends_at)
        value["ends_at_ms"] = min(value.get("ends_at_ms") or ends_at_ms, ends_at_ms)
    return value


def has_ended(access_key_id: str, user_id: str) -> bool:
    return user_id.startswith(member_users.PREFIX) and sources.has_ended(of_key(access_key_id))


def is_user_in(user_id: str) -> bool:
    """Return False for a membership whose person is out."""
    member_id = member_users.member_id_in(user_id)
    return not member_id or sources.is_member_in(member_id)


@cache.cached_until_changed
def of_key(access_key_id: str) -> tuple[str, ...]:
    """Return the sources of a key. The last one stands for the key alone."""
    return _sources_in(access_key_id, KEYS.read(access_key_id))


def keys_from(ended: set[str]) -> list[str]:
    """Return the IDs of the keys that have one of these sources."""
    keys = KEYS.current(value__owner__startswith=member_users.PREFIX)
    return [key.name for key in keys if not ended.isdisjoint(_sources_in(key.name, key.value))]


def _sources_in(access_key_id: str, value: KeyValue | None) -> tuple[str, ...]:
    if value is None:
        return ()
    own = sha256(f"key/{access_key_id}/{value.get('created_at_ms', 0)}".encode()).hexdigest()
    return (*value.get("sources", ()), own)


def of_members_keys(member_id: str) -> list[str]:
    keys = AccessKey.objects.filter(owner__startswith=member_users.id_prefix(member_id))
    return [source for key in keys for source in of_key(key.access_key_id)[-1:]]
