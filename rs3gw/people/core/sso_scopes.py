"""Chooses the scopes that a single sign-on asks for."""

from collections.abc import Sequence

USUAL = ("profile", "email")


def scopes_to_ask(chosen: Sequence[str], offered: object) -> list[str]:
    """Return the operator's scopes, or else the usual ones, with `groups` if it is `offered`.

    Dex, Authelia and Okta send groups only for that scope; Google and Entra ID refuse it.
    """
    groups = ["groups"] if isinstance(offered, list) and "groups" in offered else []
    return list(dict.fromkeys(["openid", *(chosen or [*USUAL, *groups])]))
