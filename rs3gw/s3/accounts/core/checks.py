"""Validates the ids, names, e-mail addresses, secrets and inline policies of users."""

import re
import unicodedata

from rs3gw.common.pasted_text import name_invisible
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.policies import review

ROOT = "root"
USER_ID_CHARS_MAX = 64
DISPLAY_NAME_CHARS_MAX = 128
EMAIL_CHARS_MAX = 254
POLICY_NAME_CHARS_MAX = 128
POLICIES_MAX = 10
ATTACHED_MAX = 100
SECRET_CHARS_MAX = 256

_USER_ID = re.compile(r"[A-Za-z0-9_.@=+-]{1,64}")
_EMAIL = re.compile(r"[!-?A-~]{1,64}@[!-?A-~]{1,189}")
_POLICY_NAME = re.compile(r"[A-Za-z0-9_+=,.@-]{1,128}")
_ACCESS_KEY_ID = re.compile(r"[A-Za-z0-9_.@-]{3,128}")
_SECRET_KEY = re.compile(r"[ -~]{8,256}")
# These names would change the path of a URL.
_DOTS = frozenset({".", ".."})


def user_id_problem(user_id: str) -> str:
    if _USER_ID.fullmatch(user_id) and user_id not in _DOTS:
        return ""
    problem = name_invisible(
        "The name must have 1 to 64 letters (a to z), digits or any of _.@=+- and no spaces.",
        user_id,
    )
    plain = unicodedata.normalize("NFKD", user_id.casefold()).encode("ascii", "ignore").decode()
    similar = "-".join(re.findall("[a-z0-9]+", plain))[:USER_ID_CHARS_MAX]
    return f"{problem} Try {similar}." if similar else problem


def display_name_problem(name: str) -> str:
    if 1 <= len(name) <= DISPLAY_NAME_CHARS_MAX and name.isprintable():
        return ""
    return name_invisible(
        f"A display name has 1 to {DISPLAY_NAME_CHARS_MAX} printable characters.", name
    )


def email_problem(email: str) -> str:
    """Return why an e-mail address cannot be used; it may be blank."""
    if not email or (len(email) <= EMAIL_CHARS_MAX and _EMAIL.fullmatch(email)):
        return ""
    return name_invisible("An e-mail address looks like name@example.com.", email)


def policy_name_problem(name: str) -> str:
    if _POLICY_NAME.fullmatch(name) and name not in _DOTS:
        return ""
    return name_invisible("A policy's name has 1 to 128 letters, digits or any of _+=,.@-", name)


def group_name_problem(name: str) -> str:
    is_plain = name.isprintable() and name == name.strip() and "/" not in name
    if 1 <= len(name) <= POLICY_NAME_CHARS_MAX and is_plain and name not in _DOTS:
        return ""
    return name_invisible(
        f"A group's name has 1 to {POLICY_NAME_CHARS_MAX} printable characters, and no slash.", name
    )


def access_key_id_problem(access_key_id: str) -> str:
    if _ACCESS_KEY_ID.fullmatch(access_key_id) and access_key_id not in _DOTS:
        return ""
    return name_invisible(
        "An access key id has 3 to 128 letters, digits or any of _.@-", access_key_id
    )


def secret_key_problem(secret_key: str) -> str:
    if _SECRET_KEY.fullmatch(secret_key):
        return ""
    return f"A secret access key has 8 to {SECRET_CHARS_MAX} printable ASCII characters."


def check_user_policy(text: str, *, stored: str = "") -> None:
    """Refuse a policy that cannot be saved; if it equals `stored`, only its form is checked."""
    try:
        text.encode()
    except UnicodeEncodeError:
        raise S3Error("MalformedPolicy", "The policy must be valid Unicode text.") from None
    review.validate_policy(text, stored=stored)
