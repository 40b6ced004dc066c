"""Maps the claims of a verified token to policies, groups and condition keys."""

from collections.abc import Mapping
from typing import Any

# Claims that policies can use as `jwt:` keys. Others would only make session tokens longer.
_POLICY_CLAIMS = (
    "aud", "azp", "client_id", "email", "family_name", "given_name", "groups", "iss", "name",
    "nickname", "preferred_username", "scope", "sub", "upn",
)  # fmt: skip


def claim_values(claim: object) -> list[str]:
    """Return the values of a claim that is a text or a list of texts."""
    values = claim if isinstance(claim, list) else [claim]
    return [value for value in values if isinstance(value, str) and value]


def policy_names(claim: object) -> set[str]:
    """Return the names in a list, or in one text with commas."""
    return {
        name.strip()
        for name in (claim.split(",") if isinstance(claim, str) else claim_values(claim))
    }


def group_names(claim: object) -> set[str]:
    # Keycloak writes groups as paths.
    return {name.removeprefix("/") for name in claim_values(claim)}


def condition_keys(claims: Mapping[str, Any]) -> dict[str, list[str]]:
    keys = {
        f"jwt:{name}": values
        for name in _POLICY_CLAIMS
        if (values := claim_values(claims.get(name)))
    }
    if claims.get("email_verified") in (False, "false"):
        keys.pop("jwt:email", None)
    return keys
