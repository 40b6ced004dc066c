"""Who made a user or a key. What a member makes for their team stays when they leave."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from replication.log import registers
from rs3gw.s3.accounts import iam_entities
from rs3gw.s3.accounts.account_registers import KEYS, USERS
from rs3gw.s3.accounts.core import iam_records, member_users
from rs3gw.s3.models import AccessKey


def of_user(user_id: str) -> str:
    return _maker(USERS, user_id)


def of_key(access_key_id: str) -> str:
    return _maker(KEYS, access_key_id)


class _WayIn(NamedTuple):
    """A user or key; `user` is the name by which it acts."""

    text: str
    user: str
    maker: str
    key_of: str = ""


def made_by_member(account: str, username: str) -> list[str]:
    """Name the ways into a team that would outlast a member, and whose secrets they may know.

    Those are what they made, the keys of their applications, and what any of these made in turn.
    """
    ways, found = list(_ways_into(account)), set[_WayIn]()
    while True:
        names = {username, *(one.user for one in found)}
        made_users = {one.user for one in found if not one.key_of}
        by_key = tuple(iam_records.author_name(f"{account}/{name}", "")[:-1] for name in names)
        reached = {
            one
            for one in ways
            if one.maker == username or one.maker.startswith(by_key) or one.key_of in made_users
        }
        if reached == found:
            return [one.text for one in ways if one in found]
        found = reached


def _ways_into(account: str) -> Iterator[_WayIn]:
    for user in iam_entities.users_of(account).order_by("display_name"):
        name, is_member = user.display_name or user.user_id, member_users.member_id_in(user.user_id)
        kind = "member" if is_member else "application"
        yield _WayIn(f"the {kind} {name}", name, of_user(user.user_id))
        for key in () if is_member else AccessKey.objects.filter(owner=user.user_id):
            key_id = key.access_key_id
            yield _WayIn(f"the key {key_id} of {name}", name, of_key(key_id), key_of=name)


def _maker(kind: registers.Kind[Any], name: str) -> str:
    value = kind.read(name) or {}
    if "made_by" in value:
        return str(value["made_by"])
    # Stored before 0.3.0: only the author of the first write tells.
    first = kind.history(name, hlc__gt=kind.last_delete_hlc(name), limit=1)
    return first[0].author if first else ""
