"""Stores the server-side record of a browser's login, without which its cookie is worthless.

`browser_sessions` creates a record at each login, checks it when a request brings the cookie, and
ends it at the logout. The cookie holds the record's name (its ID) and a random secret. The record
does not hold that secret, but a *proof*: the HMAC of the user's password hash, with that secret as
the key. So no key of the servers is enough to forge a cookie, and a new password ends the login.

If possible, a record is replicated to all nodes of the region (the cluster), so that the login
works on each of them. Otherwise the record is *local*: a row in Django's session table on this node
(`LocalRow`). The name of a replicated record contains a slash, and that of a local record does not.
"""

import hmac
from typing import TypedDict, cast

from django.contrib.auth.models import User
from django.contrib.sessions.backends.db import SessionStore as LocalRow

from rs3gw.common.slots import Slot
from rs3gw.people import services


class LoginRecord(TypedDict):
    """The stored facts about one login.

    Attributes:
        sign_on_id: The user's ID from single sign-on, or "" for a user with a password.
        proof: The HMAC of the user's password hash under the secret in the cookie.
        is_complete: False while the code of the second factor is still missing.
        overflow: The session's data, encrypted with the cookie's secret, if the data are too large
            for the cookie. Usually the cookie itself carries the data, and this is "".
    """

    username: str
    sign_on_id: str
    proof: str
    is_complete: bool
    overflow: str


# `login_registers` stores the replicated records, but this module may not import it. So each of its
# functions is called through a `Slot[[argument types], result type]`, a callback that
# `rs3gw.wiring` connects.
# `create_in_region` returns the name of the new record, or "" if the region cannot store it now.
create_in_region: Slot[[LoginRecord], str] = Slot()
# The first argument of these callbacks is the name of a record.
read_in_region: Slot[[str], LoginRecord | None] = Slot()
update_in_region: Slot[[str, LoginRecord], None] = Slot()
end_in_region: Slot[[str], None] = Slot()


def new_record(user: User, secret: str, *, is_complete: bool) -> LoginRecord:
    """Return the record, not yet stored, for a login of `user` with the cookie's `secret`."""
    return LoginRecord(
        username=user.username,
        sign_on_id=services.person_for_user(user).sign_on_id,
        proof=_proof(user, secret),
        is_complete=is_complete,
        overflow="",
    )


def holder_of(record: LoginRecord, secret: str) -> User | None:
    """Return the user whom a record names, if `secret` matches the record's proof.

    The result is None if this node has no such user, the secret is wrong, or the password has
    changed since the login.
    """
    if record["sign_on_id"]:
        user = User.objects.filter(person__sign_on_id=record["sign_on_id"]).first()
    else:
        user = User.objects.filter(username=record["username"]).first()
    if user is None:
        return None
    is_proven = hmac.compare_digest(_proof(user, secret), record["proof"])
    return user if is_proven else None


def _proof(user: User, secret: str) -> str:
    """Return the HMAC of a user's password hash under a cookie's secret."""
    return hmac.new(secret.encode(), user.password.encode(), "sha256").hexdigest()


def is_in_region(name: str) -> bool:
    """Return whether a record's name is that of a replicated record, and not of a local one."""
    return "/" in name


def create(record: LoginRecord, *, for_region: bool) -> str:
    """Store a new record and return its name.

    The record is replicated if `for_region` is set and the region can store it now. Otherwise it
    stays on this node, and expired local records are deleted on this occasion.
    """
    if for_region:
        name = create_in_region(record)
        if name:
            return name
    LocalRow.clear_expired()
    row = LocalRow()
    row.update(dict(record))
    row.create()  # This saves the row under a new random `session_key`.
    return str(row.session_key)


def read(name: str) -> LoginRecord | None:
    """Return the record with this name, or None if the login has ended or is unknown here."""
    if is_in_region(name):
        return read_in_region(name)
    # Django gives an empty session for an unknown or expired name. Every record has a "proof".
    stored = LocalRow(name).load()
    return cast("LoginRecord", stored) if "proof" in stored else None


def update(name: str, record: LoginRecord) -> None:
    """Replace the contents of a record. A login that has ended is not brought back."""
    if is_in_region(name):
        update_in_region(name, record)
        return
    row = LocalRow(name)
    # This test loads the row, which is empty if the login has ended.
    if "proof" in row:
        row.update(dict(record))
        row.save()


def end(name: str) -> None:
    """End the login that has this record, so that its cookie no longer works."""
    if is_in_region(name):
        end_in_region(name)
    else:
        LocalRow(name).delete()
