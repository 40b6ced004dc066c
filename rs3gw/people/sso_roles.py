"""Gives a person of single sign-on the role and the teams of their groups, at each login."""

import logging
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

from django.conf import settings
from django.contrib.auth.models import User

from rs3gw.common.errors import Rs3gwError
from rs3gw.people import members, services
from rs3gw.people.core.roles import Role, TeamRole
from rs3gw.people.core.sso_group_roles import role_from_claims, teams_from_claims

logger = logging.getLogger(__name__)


def role_of(claims: Mapping[str, Any]) -> Role | None:
    """Return the role of the groups; any role of staff wins over teams."""
    role = role_from_claims(claims, settings.RS3GW_OIDC_CLAIM, settings.RS3GW_OIDC_ROLES)
    return role or (Role.MEMBER if _teams_of(claims) else None)


def apply(user: User, subject: str, claims: Mapping[str, Any]) -> None:
    services.set_role(user, role_of(claims), member_id=_member_id(subject))
    teams = {name: role for name, role in _teams_of(claims).items() if _can_join(name)}
    assigned = members.assigned_accounts(user)
    if assigned and not members.accounts_of(user):
        # Each node has its own row for this person, so a block shows only in the memberships.
        raise members.NotForMember("An admin has blocked you.")
    if teams != assigned:
        services.set_accounts(user, teams)


def end_memberships(subject: str) -> None:
    """End the keys of a former member, even if they have never logged in at this node."""
    members.leave_all(_member_id(subject))


def _member_id(subject: str) -> str:
    """Each node creates such a person by itself, and all must arrive at the same ID."""
    return sha256(f"{settings.RS3GW_OIDC_ISSUER}\0{subject}".encode()).hexdigest()[:24]


def _teams_of(claims: Mapping[str, Any]) -> dict[str, TeamRole]:
    return teams_from_claims(claims, settings.RS3GW_OIDC_CLAIM, settings.OIDC_TEAMS)


def _can_join(account: str) -> bool:
    try:
        members.check_accounts([account])
    except Rs3gwError as error:
        if error.code == "Conflict":
            raise
        logger.warning("RS3GW_OIDC_ROLES names a team that is missing. %s", error.message)
        return False
    return True
