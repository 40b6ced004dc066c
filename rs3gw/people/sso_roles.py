"""Gives a person of single sign-on the role and the teams of their groups, at each login."""

import logging
from collections.abc import Mapping, Sequence
from hashlib import sha256
from typing import Any

from django.conf import settings
from django.contrib.auth.models import User

from rs3gw.common.errors import Rs3gwError
from rs3gw.people import members, passwords, services, sources
from rs3gw.people.core.roles import Role, TeamRole
from rs3gw.people.core.sso_group_roles import groups_in, role_from_claims, teams_from_claims
from rs3gw.people.models import Person

logger = logging.getLogger(__name__)


def role_of(claims: Mapping[str, Any]) -> Role | None:
    """Return the role of the groups; any role of staff wins over teams."""
    role = role_from_claims(claims, settings.RS3GW_OIDC_CLAIM, settings.RS3GW_OIDC_ROLES)
    return role or (Role.MEMBER if _teams_of(claims) else None)


def claims_of(account: Any) -> dict[str, Any]:
    data = account.extra_data
    return {**(data.get("id_token") or {}), **(data.get("userinfo") or {})}


def groups_of(claims: Mapping[str, Any]) -> list[str]:
    return sorted(
        name for name in groups_in(claims, settings.RS3GW_OIDC_CLAIM) if name.isprintable()
    )


def confirm(subject: str, claims: Mapping[str, Any]) -> None:
    """Tell all nodes a person's groups, and end the keys of a former member."""
    if role_of(claims) != Role.MEMBER:
        members.leave_all(id_of(subject))
    services.publish_groups(id_of(subject), groups_of(claims))


def apply(user: User, subject: str, claims: Mapping[str, Any]) -> None:
    sign_on_id = id_of(subject)
    user.refresh_from_db()
    if services.person_for_user(user).sign_on_id != sign_on_id:
        fields = {"sign_on_id": sign_on_id}
        user.person, _ = Person.objects.update_or_create(user=user, defaults=fields)
        # The row stays, so that an admin of this node can lift the block.
        user.is_active &= not sources.is_blocked(sign_on_id)
        user.save(update_fields=["is_active"])
    services.set_role(user, role_of(claims), member_id=sign_on_id)
    teams = _existing_teams_of(claims)
    _refuse_blocked(user)
    if teams != members.assigned_accounts(user):
        services.set_accounts(user, teams)
        _refuse_blocked(user)
    services.publish_sign_on_person(user)


def differs_from_groups(user: User, claims: Mapping[str, Any]) -> bool:
    """Return whether a login with these claims would change a person's role or teams."""
    role = role_of(claims)
    return services.role_of(user) != role or (
        role == Role.MEMBER and members.assigned_accounts(user) != _existing_teams_of(claims)
    )


def _refuse_blocked(user: User) -> None:
    if not user.is_active or (members.assigned_accounts(user) and not members.accounts_of(user)):
        raise members.NotForMember("An admin has blocked you.")


def limit_to_groups(user: User, groups: Sequence[str] | None) -> None:
    """Remove the role and the teams that a person's single sign-on groups no longer grant.

    This never adds a right; only a login in this region does.
    """
    if not settings.RS3GW_OIDC_ISSUER:
        return
    role = None if groups is None else role_of({settings.RS3GW_OIDC_CLAIM: groups})
    ranks = [None, *Role]
    if role is None:
        passwords.end_login(user)
        if not user.has_usable_password():
            # A new unusable password ends the person's browser sessions, which depend on the stored
            # value. The sessions stay ended if the groups return.
            user.set_unusable_password()
            user.save(update_fields=["password"])
    if user.is_staff and ranks.index(role) < ranks.index(services.role_of(user)):
        services.set_role(user, role, member_id=user.person.sign_on_id)


def id_of(subject: str) -> str:
    """Return the ID by which all nodes and sites know the provider's subject."""
    return sha256(f"{settings.RS3GW_OIDC_ISSUER}\0{subject}".encode()).hexdigest()[:24]


def _teams_of(claims: Mapping[str, Any]) -> dict[str, TeamRole]:
    return teams_from_claims(claims, settings.RS3GW_OIDC_CLAIM, settings.OIDC_TEAMS)


def _existing_teams_of(claims: Mapping[str, Any]) -> dict[str, TeamRole]:
    return {name: role for name, role in _teams_of(claims).items() if _can_join(name)}


def _can_join(account: str) -> bool:
    try:
        members.check_accounts([account])
    except Rs3gwError as error:
        if error.code == "Conflict":
            raise
        logger.warning("RS3GW_OIDC_ROLES names a team that is missing. %s", error.message)
        return False
    return True
