"""Gives a person of single sign-on the role of their groups."""

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from rs3gw.people.core.roles import Role, TeamRole


def role_from_claims(
    claims: Mapping[str, Any], claim: str, roles: Mapping[str, Role]
) -> Role | None:
    """Return the highest role of a person's groups, None if none has a role.

    `claim` names the claim with the groups. The group `*` in `roles` means everybody.
    """
    granted = {roles[name] for name in groups_in(claims, claim) if name in roles}
    return next((role for role in reversed(Role) if role in granted), None)


def teams_from_claims(
    claims: Mapping[str, Any], claim: str, teams: Collection[Sequence[str]]
) -> dict[str, TeamRole]:
    """Return a person's highest role in each account; `teams` has group, account and role."""
    groups = groups_in(claims, claim)
    return {
        account: role
        for role in TeamRole
        for group, account, given in teams
        if given == role and group in groups
    }


def groups_in(claims: Mapping[str, Any], claim: str) -> set[str]:
    claimed = claims.get(claim, [])
    names = claimed if isinstance(claimed, list) else [claimed]
    return {"*", *(name for name in names if isinstance(name, str))}
