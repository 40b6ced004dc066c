"""The record of a browser's login, without which its cookie is worthless.

A record holds no secret, only a proof that the browser's secret makes of the person's password
hash. So no key of a node or a region is enough to make a cookie, and a new password ends the login.
The record is a register if the region can take one, and otherwise a row of this node.
"""

import hmac
from typing import TypedDict, cast

from django.contrib.auth.models import User
from django.contrib.sessions.backends.db import SessionStore as LocalRow

from rs3gw.common.slots import Slot
from rs3gw.people import services


class LoginRecord(TypedDict):
    """`is_complete` is False while the code of the second factor is still missing.

    `overflow` has the session's data, sealed with the browser's secret, if they were too large for
    the cookie.
    """

    username: str
    sign_on_id: str
    proof: str
    is_complete: bool
    overflow: str


# Returns the name of the new record, which has a slash; "" if the region cannot take it now.
create_in_region: Slot[[LoginRecord], str] = Slot()
# These take the name of a record.
read_in_region: Slot[[str], LoginRecord | None] = Slot()
update_in_region: Slot[[str, LoginRecord], None] = Slot()
end_in_region: Slot[[str], None] = Slot()


def new_record(user: User, secret: str, *, is_complete: bool) -> LoginRecord:
    return LoginRecord(
        username=user.username,
        sign_on_id=services.person_for_user(user).sign_on_id,
        proof=_proof(user, secret),
        is_complete=is_complete,
        overflow="",
    )


def holder_of(record: LoginRecord, secret: str) -> User | None:
    """Return this node's row of the person who has logged in with this secret."""
    if record["sign_on_id"]:
        user = User.objects.filter(person__sign_on_id=record["sign_on_id"]).first()
    else:
        user = User.objects.filter(username=record["username"]).first()
    if user is None or not hmac.compare_digest(_proof(user, secret), record["proof"]):
        return None
    return user


def _proof(user: User, secret: str) -> str:
    return hmac.new(secret.encode(), user.password.encode(), "sha256").hexdigest()


def is_in_region(name: str) -> bool:
    return "/" in name


def create(record: LoginRecord, *, for_region: bool) -> str:
    """Store a record, and return its name."""
    if for_region and (name := create_in_region(record)):
        return name
    LocalRow.clear_expired()
    row = LocalRow()
    row.update(dict(record))
    row.create()
    return str(row.session_key)


def read(name: str) -> LoginRecord | None:
    """Return the record of a login; None if the login has ended, or is unknown at this node."""
    if is_in_region(name):
        return read_in_region(name)
    stored = LocalRow(name).load()
    return cast("LoginRecord", stored) if "proof" in stored else None


def update(name: str, record: LoginRecord) -> None:
    if is_in_region(name):
        update_in_region(name, record)
        return
    row = LocalRow(name)
    if "proof" in row:
        row.update(dict(record))
        row.save()


def end(name: str) -> None:
    if is_in_region(name):
        end_in_region(name)
    else:
        LocalRow(name).delete()
