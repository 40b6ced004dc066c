"""Gives a person of single sign-on the role of their groups."""

from collections.abc import Mapping
from typing import Any

from rs3gw.people.core.roles import Role


def role_from_claims(
    claims: Mapping[str, Any], claim: str, roles: Mapping[str, Role]
) -> Role | None:
    """Return the highest role of a person's groups, None if none has a role.

    `claim` names the claim with the groups. The group `*` in `roles` means everybody.
    """
    claimed = claims.get(claim, [])
    groups = {claimed} if isinstance(claimed, str) else set()
    if isinstance(claimed, list):
        groups = {name for name in claimed if isinstance(name, str)}
    granted = {roles[name] for name in {*groups, "*"} if name in roles}
    return next((role for role in reversed(Role) if role in granted), None)
