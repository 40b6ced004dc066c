"""Gives all nodes of a region a row for each person of single sign-on, as one node last saw them.

So their login and their API tokens work at nodes that the provider has never sent them to. These
registers stay in the region: a paired region can take rights away, but never give any.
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

PROVIDER = "sso"
_PROFILE_FIELDS = ("email", "first_name", "last_name")


class SignOnPerson(TypedDict):
    """`no_password` is Django's random text in place of a hash; logins end when it changes.

    `confirmation` is the count of the last confirmation of groups that the writer knew.
    """

    subject: str
    username: str
    profile: dict[str, str]
    no_password: str
    role: str
    groups: list[str]
    confirmation: int


def publish(user: User) -> None:
    """Tell the other nodes how a person of single sign-on is now; do nothing for anybody else."""
    account = SocialAccount.objects.filter(user=user).select_related("user__person").first()
    if account is None or account.user.has_usable_password() or not login_registers.can_share():
        return
    user, sign_on_id = account.user, sso_roles.id_of(account.uid)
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
    """Yield the steps that publish what had to wait, such as for an upgrade of the other nodes.

    These are people whom the region does not know, and roles that were lowered only here.
    """
    if not settings.RS3GW_OIDC_ISSUER or not login_registers.can_share():
        return
    ranks = ["", *Role]
    for account in SocialAccount.objects.select_related("user"):
        known = SIGN_ON_PEOPLE.read(sso_roles.id_of(account.uid))
        role = services.role_of(account.user) or ""
        if known is None or ranks.index(role) < ranks.index(known["role"]):
            yield partial(publish, account.user)


def publish_removal(sign_on_id: str) -> None:
    if SIGN_ON_PEOPLE.read(sign_on_id) and login_registers.can_share():
        _write(sign_on_id, None)


def _write(sign_on_id: str, value: SignOnPerson | None) -> None:
    # The audit log names the person; this ID would mean nothing there.
    with audit_trail.collect_changes():
        event = write_register(SIGN_ON_PEOPLE, sign_on_id, value)
    transaction.on_commit(partial(write_modes.wait_for_members, event))


def _apply(sign_on_id: str, value: SignOnPerson | None) -> None:
    user = User.objects.filter(person__sign_on_id=sign_on_id).first()
    if user is not None and user.has_usable_password():
        return
    if value is None:
        if user is not None:
            user.delete()
        return
    # A node with another provider, or with none, does not trust this one.
    if not settings.RS3GW_OIDC_ISSUER or sso_roles.id_of(value["subject"]) != sign_on_id:
        return
    user = _save_user(user, sign_on_id, value)
    confirmation = sign_on_registers.last_confirmation(sign_on_id)
    if confirmation["revoked"] > value["confirmation"]:
        sso_roles.limit_to_groups(user, confirmation.get("groups"))
    token_registers.apply_tokens_of_person(sign_on_id)


def _save_user(user: User | None, sign_on_id: str, value: SignOnPerson) -> User:
    account = SocialAccount.objects.filter(provider=PROVIDER, uid=value["subject"]).first()
    if user is None:
        user = account.user if account else User(is_active=not sources.is_blocked(sign_on_id))
    user.username, user.password = _free_name(value["username"], user), value["no_password"]
    for field in _PROFILE_FIELDS:
        setattr(user, field, value["profile"].get(field, ""))
    user.save()
    user.person, _ = Person.objects.update_or_create(user=user, defaults={"sign_on_id": sign_on_id})
    services.store_role(user, Role(value["role"]) if value["role"] else None, sign_on_id)
    account = account or SocialAccount(user=user, provider=PROVIDER, uid=value["subject"])
    if sso_roles.groups_of(sso_roles.claims_of(account)) != value["groups"] or not account.pk:
        account.extra_data = {"userinfo": {settings.RS3GW_OIDC_CLAIM: value["groups"]}}
        account.save()
    return user


def _free_name(wanted: str, user: User) -> str:
    """Return the wanted user name, with a number added if another person of this node has it."""
    others = User.objects.exclude(pk=user.pk)
    names = chain([wanted], (f"{wanted[:140]}{number}" for number in count(2)))
    return next(name for name in names if not others.filter(username=name).exists())


SIGN_ON_PEOPLE = registers.Kind("sign_on_person", SignOnPerson, apply=_apply, is_listed=False)
