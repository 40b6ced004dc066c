"""Who made a user or a key. What a member makes for their team stays when they leave."""

from collections.abc import Iterable
from typing import Any

from replication.log import registers
from rs3gw.s3.accounts import iam_entities
from rs3gw.s3.accounts.account_registers import KEYS, USERS
from rs3gw.s3.accounts.core import iam_records, member_users
from rs3gw.s3.models import AccessKey


def of_user(user_id: str) -> str:
    return _maker(USERS, user_id)


def of_key(access_key_id: str) -> str:
    return _maker(KEYS, access_key_id)


def made_by_member(account: str, username: str) -> Iterable[str]:
    """Name the ways into a team that a member has made, and that would outlast them."""
    by_key = iam_records.author_name(f"{account}/{username}", "").removesuffix(")")

    def is_theirs(maker: str) -> bool:
        return maker == username or maker.startswith(by_key)

    for user in iam_entities.users_of(account).order_by("display_name"):
        is_member = member_users.member_id_in(user.user_id)
        if is_theirs(of_user(user.user_id)):
            yield f"the {'member' if is_member else 'application'} {user.display_name}"
        for key in () if is_member else AccessKey.objects.filter(owner=user.user_id):
            if is_theirs(of_key(key.access_key_id)):
                yield f"the key {key.access_key_id} of {user.display_name}"


def _maker(kind: registers.Kind[Any], name: str) -> str:
    value = kind.read(name) or {}
    if "made_by" in value:
        return str(value["made_by"])
    # Stored before 0.3.0: only the author of the first write tells.
    first = kind.history(name, hlc__gt=kind.last_delete_hlc(name), limit=1)
    return first[0].author if first else ""
