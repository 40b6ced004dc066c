"""Who has ordered or approved the deletion of a key, and whether their word still counts."""

import secrets

from django.contrib.auth.models import User
from django.db.models import Q

from rs3gw.common import clock
from rs3gw.kms import services
from rs3gw.kms.key_registers import Author
from rs3gw.kms.stored_keys import Key
from rs3gw.people import current_login, members, sources
from rs3gw.s3.accounts import cached_users, memberships
from rs3gw.s3.accounts.account_registers import USERS
from rs3gw.s3.accounts.core import member_users
from rs3gw.s3.member_access import Actor, current_actor


def acting_now(key: Key) -> Author:
    """Return who sends this request. A command on a node has no sources, and never ends."""
    if ways_in := current_login.sources_now():
        # The last source stands for this consent alone; see `former_admins`.
        ways_in.append(secrets.token_hex(32))
    return _author(key, current_actor(), ways_in)


def named(key: Key, name: str, at_ms: int) -> Author | None:
    """Stored before 0.4.0: a consent has only a name. Return whoever has had it since then."""
    # A copy is dated by its arrival. The node that has made the person knows, and is asked too.
    has_existed = Q(date_joined__lte=clock.from_ms(at_ms)) | Q(person__is_copy=True)
    user = User.objects.filter(has_existed, username=name).first()
    if user is None or not user.is_active:
        return None
    member_id = members.member_id_of(user)
    if not (member_id or user.has_perm(services.PERMISSION)):
        return None
    return _author(key, Actor(member_id), [])


def as_actor(author: Author) -> Actor:
    return Actor(author["member_id"], author["address"], author["scheme"])


def is_entitled(author: Author, key: Key) -> bool:
    """Return whether somebody may delete a key, and has not lost that right in between."""
    if not author["member_id"]:
        return sources.hold(author["sources"], services.PERMISSION)
    user_id = member_users.user_id(author["member_id"], key.value.account)
    user = cached_users.find_user(user_id)
    return (
        bool(key.owner and user and user.is_enabled)
        and not key.value.is_closed_by_admin
        and sources.hold(author["sources"])
        and memberships.is_acting_owner(user_id)
        and author["membership"] == _membership(key, author["member_id"])
    )


def _author(key: Key, actor: Actor, ways_in: list[str]) -> Author:
    return Author(
        sources=ways_in,
        member_id=actor.member_id,
        membership=_membership(key, actor.member_id) if actor.member_id else [],
        address=actor.address,
        scheme=actor.scheme,
    )


def _membership(key: Key, member_id: str) -> list[int]:
    """Return numbers that change for good with a new role, a block, or a removal."""
    account = key.value.account
    member, team = USERS.read(member_users.user_id(member_id, account)), USERS.read(account)
    revocations = [one.get("revoked", 0) if one else 0 for one in (member, team)]
    return [member.get("created_at_ms", 0) if member else 0, *revocations]
