"""Replicates the users who log in by single sign-on (OpenID Connect) to all nodes of a cluster.

The identity provider sends a person to one node, and only that node creates or updates the user.
But the person's login and API tokens must work on every node. So that node calls `publish`, which
writes the user to a *register*, a small value that is replicated to all nodes. Each node then runs
`_apply`, which updates its own three rows for the person: Django's `User`, this project's `Person`,
and allauth's `SocialAccount`.

A register is named by the person's *sign-on ID*, a hash of the provider's address and of the
provider's ID for the person. These registers never leave the cluster.

A register can be out of date: the person may since have logged in again, even in another cluster,
and have lost a group at the provider. To detect this, `sign_on_registers` keeps a *confirmation* of
each person's latest login, which does reach other clusters. It has two keys that matter here:

- "revoked": despite its name, a sequence number that is higher in a later confirmation.
- "groups": the groups that the provider named at that login. It is absent after a person's removal.

If the confirmation is newer than the register, `_apply` lowers the person's role to what these
groups allow. It never raises the role, so another cluster cannot give a person any rights here.
"""

from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, count
from typing import TypedDict

from allauth.socialaccount.models import SocialAccount
from django.conf import settings
from django.contrib.auth.models import User
from django.db import transaction

from replication.log import registers
from replication.log.writes import write_modes
from replication.log.writes.register_writes import write_register
from rs3gw.common.logs import audit_trail
from rs3gw.people import services, sources, sso_roles
from rs3gw.people.core.roles import Role
from rs3gw.people.models import Person
from rs3gw.shared_people import login_registers, sign_on_registers, token_registers

# The ID of the identity provider in allauth's `SocialAccount` rows.
PROVIDER = "sso"
_PROFILE_FIELDS = ("email", "first_name", "last_name")


class SignOnPerson(TypedDict):
    """The value of a register: a user as the publishing node last saw them.

    Attributes:
        subject: The identity provider's ID for the person.
        profile: The values of `_PROFILE_FIELDS`.
        no_password: The random text that Django stores in place of a password hash. All nodes need
            the same text, because logins end when it changes.
        role: The person's role, or "" for none.
        groups: The person's groups at the provider.
        confirmation: The sequence number of the latest confirmation that the publishing node knew.
    """

    subject: str
    username: str
    profile: dict[str, str]
    no_password: str
    role: str
    groups: list[str]
    confirmation: int


def publish(user: User) -> None:
    """Write a user's register, if the user logs in by single sign-on and has changed.

    A user who has a password of their own is not published here. Nothing is written either while
    `can_share` is false: on a node that is not in a cluster or takes no writes. `pending_changes`
    catches up later.
    """
    account = SocialAccount.objects.filter(user=user).select_related("user__person").first()
    if account is None or account.user.has_usable_password():
        return
    if not login_registers.can_share():
        return
    # Go on with the freshly loaded user, because the caller's object may be out of date.
    user = account.user
    sign_on_id = sso_roles.id_of(account.uid)
    value = SignOnPerson(
        subject=account.uid,
        username=user.username,
        profile={field: getattr(user, field) for field in _PROFILE_FIELDS},
        no_password=user.password,
        role=services.role_of(user) or "",
        groups=sso_roles.groups_of(sso_roles.claims_of(account)),
        confirmation=sign_on_registers.last_confirmation(sign_on_id)["revoked"],
    )
    if value != SIGN_ON_PEOPLE.read(sign_on_id):
        _write(sign_on_id, value)


def pending_changes() -> Iterator[Callable[[], None]]:
    """Yield a ready-made call of `publish` for each user who still has to be published.

    This catches up on calls of `publish` that wrote nothing. It covers the users who have no
    register, and the users whose role on this node is lower than the role in their register.
    """
    has_provider = bool(settings.RS3GW_OIDC_ISSUER)
    if not has_provider or not login_registers.can_share():
        return
    # "" stands for no role.
    role_order = ["", *Role]
    for account in SocialAccount.objects.select_related("user"):
        published = SIGN_ON_PEOPLE.read(sso_roles.id_of(account.uid))
        role_here = services.role_of(account.user) or ""
        if published is None or role_order.index(role_here) < role_order.index(published["role"]):
            yield partial(publish, account.user)


def publish_removal(sign_on_id: str) -> None:
    """Empty a person's register, which deletes their user on all nodes.

    Nothing is written while registers cannot be replicated. `pending_changes` does not catch up on
    a removal, because it looks only at users who still exist on this node.
    """
    if SIGN_ON_PEOPLE.read(sign_on_id) and login_registers.can_share():
        _write(sign_on_id, None)


def _write(sign_on_id: str, value: SignOnPerson | None) -> None:
    """Write a person's register, and after the commit wait briefly for the other nodes."""
    # Keep this write out of the audit log, which names the person already. `collect_changes`
    # diverts the audit entry into a list, and that list is dropped.
    with audit_trail.collect_changes():
        event = write_register(SIGN_ON_PEOPLE, sign_on_id, value)
    transaction.on_commit(partial(write_modes.wait_for_members, event))


def _apply(sign_on_id: str, value: SignOnPerson | None) -> None:
    """Create, update or delete this node's user to match a register. This runs on every node.

    A user who has a password of their own is left alone.
    """
    user = User.objects.filter(person__sign_on_id=sign_on_id).first()
    if user is not None and user.has_usable_password():
        return
    if value is None:
        if user is not None:
            user.delete()
        return
    # A node that has no provider ignores the register. So does a node with another provider,
    # which computes another sign-on ID for the same subject.
    if not settings.RS3GW_OIDC_ISSUER or sso_roles.id_of(value["subject"]) != sign_on_id:
        return
    user = _save_user(user, sign_on_id, value)
    confirmation = sign_on_registers.last_confirmation(sign_on_id)
    if confirmation["revoked"] > value["confirmation"]:
        # The confirmation is newer than the register. If the confirmation has no groups (None), the
        # person loses their role, and their logins end.
        sso_roles.limit_to_groups(user, confirmation.get("groups"))
    # The person's API tokens may have arrived before the person, and get their rows only now.
    token_registers.apply_tokens_of_person(sign_on_id)


def _save_user(user: User | None, sign_on_id: str, value: SignOnPerson) -> User:
    """Save a register's value in the user, person and social account rows; return the user.

    If `user` is None, the user of the matching social account is taken, or a new user is created.
    """
    account = SocialAccount.objects.filter(provider=PROVIDER, uid=value["subject"]).first()
    if user is None:
        # A person may have been blocked before this node had a user for them.
        user = account.user if account else User(is_active=not sources.is_blocked(sign_on_id))
    user.username = _unused_username(value["username"], user)
    user.password = value["no_password"]
    for field in _PROFILE_FIELDS:
        setattr(user, field, value["profile"].get(field, ""))
    user.save()
    user.person, _ = Person.objects.update_or_create(user=user, defaults={"sign_on_id": sign_on_id})
    role = Role(value["role"]) if value["role"] else None
    # A person with the lowest role, `Role.MEMBER`, needs a `member_id`. Without one, each node
    # would make up its own random ID, so pass the sign-on ID, which all nodes share.
    services.store_role(user, role, member_id=sign_on_id)
    account = account or SocialAccount(user=user, provider=PROVIDER, uid=value["subject"])
    stored_groups = sso_roles.groups_of(sso_roles.claims_of(account))
    is_new_account = not account.pk
    if is_new_account or stored_groups != value["groups"]:
        # Store the groups as if the provider had sent them, under the claim that the settings name.
        account.extra_data = {"userinfo": {settings.RS3GW_OIDC_CLAIM: value["groups"]}}
        account.save()
    return user


def _unused_username(wanted: str, user: User) -> str:
    """Return the wanted user name, with a number added if another person of this node has it."""
    others = User.objects.exclude(pk=user.pk)
    # Django allows 150 characters, so a long name is cut to leave room for the number.
    names = chain([wanted], (f"{wanted[:140]}{number}" for number in count(2)))
    return next(name for name in names if not others.filter(username=name).exists())


# The registers of this module. Each node calls `_apply` when a value changes. `is_listed=False`
# keeps the registers out of the web admin's list of settings.
SIGN_ON_PEOPLE = registers.Kind("sign_on_person", SignOnPerson, apply=_apply, is_listed=False)
