"""Translates what Django and allauth keep in a session, so that every node can read it.

Both name a person by primary key, which differs from node to node, and Django adds a hash that is
made with the node's own secret key. These parts never enter the cookie: each node fills them in
from the record of the login.
"""

from collections.abc import Mapping
from typing import Any

from django.contrib.auth import HASH_SESSION_KEY, SESSION_KEY
from django.contrib.auth.models import User
from django.utils.http import base36_to_int, int_to_base36

# allauth's keys: a login that waits for its code, and whose passwords and codes were checked.
_PENDING_LOGIN = "account_login"
_CHECKED_PERSON = "account_authentication_methods_user"
_SIGN_ON_STATES = "socialaccount_states"
_OF_NODE = (SESSION_KEY, HASH_SESSION_KEY, _CHECKED_PERSON)
Data = Mapping[str, Any]


def person_in(data: Data) -> tuple[User | None, bool]:
    """Return the person whom a session names, and whether their login is complete."""
    if SESSION_KEY in data:
        user = User.objects.filter(pk=data[SESSION_KEY]).first()
        # The password may have been replaced while this request's was being checked.
        is_current = user is not None and user.get_session_auth_hash() == data.get(HASH_SESSION_KEY)
        return (user if is_current else None), True
    if pending_key := data.get(_PENDING_LOGIN, {}).get("user_pk"):
        return User.objects.filter(pk=base36_to_int(pending_key)).first(), False
    return None, False


def without_person(data: Data) -> dict[str, Any]:
    portable = {name: value for name, value in data.items() if name not in _OF_NODE}
    if _PENDING_LOGIN in portable:
        # The arguments of signals are rows of the node, and nothing here receives those signals.
        portable[_PENDING_LOGIN] = {**data[_PENDING_LOGIN], "user_pk": None, "signal_kwargs": None}
    return portable


def with_person(portable: Data, user: User | None, *, is_complete: bool) -> dict[str, Any]:
    """Return the data of a session for this node. Only `user` is named, whatever the data say."""
    data = without_person(portable)
    pending = data.pop(_PENDING_LOGIN, None)
    if user is None:
        return data
    data[_CHECKED_PERSON] = str(user.pk)
    if is_complete:
        data[SESSION_KEY], data[HASH_SESSION_KEY] = str(user.pk), user.get_session_auth_hash()
    elif pending:
        data[_PENDING_LOGIN] = {**pending, "user_pk": int_to_base36(user.pk)}
    return data


def drop_oldest_sign_on(portable: Data) -> bool:
    """Forget the oldest attempt at single sign-on; return False if at most one is left."""
    states = portable.get(_SIGN_ON_STATES, {})
    if len(states) <= 1:
        return False
    del states[next(iter(states))]
    return True
