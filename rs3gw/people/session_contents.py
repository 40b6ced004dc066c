"""Makes the data of a Django session portable, so that any node of a cluster can read the data.

The session backend `browser_sessions` keeps the data in a cookie, and the next request may reach
another node with another database. But Django and allauth (the library that handles logins) put
values into the session that are valid on one node only: the user's primary key (`SESSION_KEY`), and
a hash of the password that is made with the node's secret key (`HASH_SESSION_KEY`).

`without_person` removes those values before the data enter the cookie; the result is called
*portable*. Who is logged in is kept on the server instead, in a *login record* that the cookie
refers to. On the next request, `with_person` fills the values in for the user of that record.

A *person* is a Django `User`. A *pending* login is one that waits for its second factor.
"""

from collections.abc import Mapping
from typing import Any

from allauth.account.models import Login
from django.contrib.auth import HASH_SESSION_KEY, SESSION_KEY
from django.contrib.auth.models import User
from django.utils.http import base36_to_int

# The session key under which allauth keeps a login that waits for its second factor.
_PENDING_LOGIN = "account_login"
# The key under which allauth notes the user whose password or code it has checked.
_CHECKED_PERSON = "account_authentication_methods_user"
# The key under which allauth keeps the unfinished attempts at single sign-on, oldest first.
_SIGN_ON_STATES = "socialaccount_states"
# The session keys whose values are valid only on one node.
_OF_NODE = (SESSION_KEY, HASH_SESSION_KEY, _CHECKED_PERSON)
# The keys inside a pending login whose values are valid only on one node: the user's primary key,
# and a hash of the password that is made with the node's secret key. allauth uses the hash to end
# the login if the password changes. It is safe to replace the hash with a fresh one, because a
# change of the password also ends the login record.
_OF_NODE_IN_PENDING_LOGIN = ("user_pk", "user_auth_hash")
Data = Mapping[str, Any]


def person_in(data: Data) -> tuple[User | None, bool]:
    """Return the user whom a session's data name, and whether the login is complete.

    The data must be in this node's form, and not portable. A pending login is not complete. The
    user is None if the data name nobody who exists, or if the login is complete but the password
    has changed since.
    """
    if SESSION_KEY in data:
        user = User.objects.filter(pk=data[SESSION_KEY]).first()
        # Another request may have changed the password while this request was logging in.
        is_current = user is not None and user.get_session_auth_hash() == data.get(HASH_SESSION_KEY)
        return (user if is_current else None), True
    # allauth writes the primary key of a pending login in base 36.
    pending_pk = data.get(_PENDING_LOGIN, {}).get("user_pk")
    if pending_pk:
        return User.objects.filter(pk=base36_to_int(pending_pk)).first(), False
    return None, False


def without_person(data: Data) -> dict[str, Any]:
    """Return a copy of a session's data without the parts that are valid only on this node."""
    portable = {name: value for name, value in data.items() if name not in _OF_NODE}
    if _PENDING_LOGIN in portable:
        # Set the node's own values in the pending login to None. `signal_kwargs` is among them,
        # because it refers to rows of this node's database. It is never filled in again, because
        # nothing in this project receives the signals that allauth sends with it.
        dropped = dict.fromkeys((*_OF_NODE_IN_PENDING_LOGIN, "signal_kwargs"))
        portable[_PENDING_LOGIN] = {**data[_PENDING_LOGIN], **dropped}
    return portable


def with_person(portable: Data, user: User | None, *, is_complete: bool) -> dict[str, Any]:
    """Return a copy of a cookie's data with this node's references to `user` filled in.

    Any person that the data themselves name is removed first, so a cookie cannot choose its user.

    Args:
        user: The user of the login record; None makes the session anonymous.
        is_complete: If True, the user is logged in. If False, the user is only entered into the
            pending login, if the data have one.
    """
    data = without_person(portable)
    pending = data.pop(_PENDING_LOGIN, None)
    if user is None:
        return data
    data[_CHECKED_PERSON] = str(user.pk)
    if is_complete:
        data[SESSION_KEY] = str(user.pk)
        data[HASH_SESSION_KEY] = user.get_session_auth_hash()
    elif pending:
        # Let allauth compute the primary key and the hash in its own format.
        at_this_node = Login(user).serialize()
        references = {name: at_this_node[name] for name in _OF_NODE_IN_PENDING_LOGIN}
        data[_PENDING_LOGIN] = {**pending, **references}
    return data


def drop_oldest_sign_on(portable: Data) -> bool:
    """Remove the oldest unfinished attempt at single sign-on from the data, in place.

    The caller uses this to shrink a cookie that is too long. The newest attempt is never removed.
    The result says whether anything was removed. Only the nested dictionary of attempts changes.
    """
    states = portable.get(_SIGN_ON_STATES, {})
    if len(states) <= 1:
        return False
    oldest_id = next(iter(states))
    del states[oldest_id]
    return True
