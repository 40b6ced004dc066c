"""The names by which clients give a key."""

import re

from rs3gw.common.pasted_text import name_invisible

DEFAULT_NAME = "default"
# Amazon's name for the key that S3 uses when a request names none.
DEFAULT_ALIAS = "aws/s3"
ALIASES_MAX = 20
_NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}")
_ALIAS = re.compile(r"[A-Za-z0-9][A-Za-z0-9/._-]{0,127}")
_ID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_ARN = re.compile(r"arn:[a-z-]+:kms:[^:]*:([^:]*):(?:key|alias)/(.+)")


def arn(region: str, account_number: str, key_id: str) -> str:
    return f"arn:aws:kms:{region}:{account_number}:key/{key_id}"


def bare_name(reference: str, own_accounts: tuple[str, ...]) -> str | None:
    """Return the ID, name or alias in a reference; None if its ARN names another account.

    The region of an ARN does not count: a key is the same one at each site.
    """
    if match := _ARN.fullmatch(reference):
        return match[2] if match[1] in own_accounts else None
    if not reference:
        return DEFAULT_ALIAS
    # MinIO's clients write `arn:aws:kms:NAME`.
    return reference.removeprefix("arn:aws:kms:").removeprefix("alias/")


def check_name(name: str) -> str:
    if not _NAME.fullmatch(name) or _ID.fullmatch(name):
        raise ValueError(
            name_invisible(
                "A name has up to 64 letters, digits, dots, hyphens and underscores, begins with a "
                "letter or digit, and is not a key's ID.",
                name,
            )
        )
    return name


def check_vault_key(name: str) -> str:
    if name and not _NAME.fullmatch(name):
        raise ValueError(
            name_invisible(
                "Give the name of the key in Vault without its path, such as payroll.", name
            )
        )
    return name


def check_aliases(aliases: list[str]) -> list[str]:
    """Return aliases in order, without `alias/`."""
    found = sorted({str(one).removeprefix("alias/") for one in aliases})
    invalid = [alias for alias in found if not _ALIAS.fullmatch(alias) or _ID.fullmatch(alias)]
    if len(found) > ALIASES_MAX or invalid:
        raise ValueError(
            name_invisible(
                f"A key has up to {ALIASES_MAX} aliases, each of up to 128 letters, digits, "
                "slashes, dots, hyphens and underscores.",
                invalid[0] if invalid else "",
            )
        )
    return found
