"""Members: people who see only the accounts that they belong to.

A member is not staff and has no permission of their own, so whatever does not know members refuses
them. A page or REST operation admits them with a `MemberRule`.
"""

from collections.abc import Collection, Mapping
from typing import Any

from django.contrib.auth.backends import BaseBackend
from django.core.exceptions import PermissionDenied

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.slots import Slot
from rs3gw.people.core.roles import TeamRole

# Takes a member's ID, and returns their role in each account.
read_roles: Slot[[str], dict[str, TeamRole]] = Slot()
# The same, without memberships that are disabled.
read_enabled_roles: Slot[[str], dict[str, TeamRole]] = Slot()
# Ends the memberships of other people with a person's name.
remove_namesakes: Slot[[Any], None] = Slot()
# Makes a person's memberships these. Their keys in other accounts are deleted.
write_roles: Slot[[Any, Mapping[str, TeamRole]], None] = Slot()
# These two take a member's ID.
enable_all: Slot[[str], None] = Slot()
leave_all: Slot[[str], None] = Slot()
# Raises `Rs3gwError` unless these accounts can have members.
check_accounts: Slot[[Collection[str]], None] = Slot()


class NotForMember(Rs3gwError, PermissionDenied):
    code = "AccessDenied"
    default_message = "Your role in the team does not allow this. Ask an owner of the team."


def member_id_of(user: Any) -> str:
    """Return the ID by which all nodes and regions know a member; "" for anybody else."""
    person = None if user.is_staff else getattr(user, "person", None)
    return person.member_id if person else ""


def is_member(user: Any) -> bool:
    return bool(member_id_of(user))


def accounts_of(user: Any) -> dict[str, TeamRole]:
    """Return the accounts in which a member may act now."""
    return read_enabled_roles(member_id_of(user)) if is_member(user) else {}


def assigned_accounts(user: Any) -> dict[str, TeamRole]:
    """Return a member's accounts, also while they are blocked."""
    return read_roles(member_id_of(user)) if is_member(user) else {}


def visible_accounts(user: Any) -> Collection[str] | None:
    """Return the accounts that a list may show; None for staff, who see all."""
    return None if user.is_staff else accounts_of(user).keys()


def owned_accounts(user: Any) -> list[str]:
    return [account for account, role in accounts_of(user).items() if role == TeamRole.OWNER]


def any_member(request: Any, **_: Any) -> Collection[str]:
    """The rule of a view that itself shows and changes only what is the member's."""
    return ()


def any_owner(request: Any, **_: Any) -> Collection[str]:
    """The same, for those who own at least one team."""
    if not owned_accounts(request.user):
        raise NotForMember
    return ()


def grant_for_request(user: Any, permissions: Collection[str]) -> None:
    """Let `has_perm` and the templates' `perms` show what a rule has allowed."""
    user.granted_for_request = frozenset(permissions)


class RequestPermissions(BaseBackend):
    def get_user_permissions(self, user_obj: Any, obj: Any = None) -> set[str]:
        return set(getattr(user_obj, "granted_for_request", ()))
