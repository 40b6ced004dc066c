"""Creates teams, and lets owners and admins add and remove members."""

import re
from dataclasses import dataclass
from typing import Any

from django.contrib.auth.models import User
from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.db import transaction

from rs3gw.common.errors import Rs3gwError
from rs3gw.people import members
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role, TeamRole
from rs3gw.s3.accounts import memberships, users
from rs3gw.s3.accounts.core import member_users
from rs3gw.s3.accounts.core.checks import DISPLAY_NAME_CHARS_MAX
from rs3gw.s3.models import S3User
from rs3gw.storage.core.quotas import Quota

MEMBERS_MAX = 500
SEE_TEAMS, MANAGE_TEAMS = "auth.view_user", "auth.change_user"


class TeamError(Rs3gwError):
    code = "InvalidRequest"


class NoSuchTeam(TeamError):
    code = "NoSuchTeam"
    default_message = "There is no such team."


class NoSuchMember(TeamError):
    code = "NoSuchMember"
    default_message = "The team has no such member."


@dataclass(frozen=True, slots=True)
class Team:
    account: str
    members: dict[str, str]

    def rows(self) -> list[tuple[str, str]]:
        """For templates, where `members.items` would find a member with that name."""
        return list(self.members.items())


def teams_seen_by(viewer: Any) -> list[Team]:
    rows = memberships.all_memberships().order_by("account_id", "display_name")
    if (visible := members.visible_accounts(viewer)) is not None:
        rows = rows.filter(account_id__in=visible)
    teams: dict[str, Team] = {}
    for row in rows:
        team = teams.setdefault(row.account_id, Team(row.account_id, {}))
        team.members[row.display_name] = member_users.role_in(row.policies) or ""
    return list(teams.values())


def create_team(account: str, *, quota: Quota, owner: str, password: str, by: Any) -> None:
    """Create an account with its quota and first owner, who is new if there is a password."""
    memberships.check_accounts(())
    person = _existing_member(owner, password) if owner or password else None
    row = users.create_user(user_id=account, author=by.get_username())
    if quota.to_text():
        users.update_user(row, quota=quota, author=by.get_username())
    if owner:
        memberships.save(person or create_member(owner, password, by), account, TeamRole.OWNER)


def put_member(account: str, username: str, *, role: TeamRole, password: str, by: Any) -> None:
    """Give a member a role in a team. With a password, the person is created."""
    team = _managed_team(account, by)
    memberships.check_accounts([account])
    person = _existing_member(username, password)
    if sum(row.display_name != username for row in team) >= MEMBERS_MAX:
        raise TeamError(f"A team has at most {MEMBERS_MAX} members. Remove one first.")
    if role != TeamRole.OWNER:
        _require_other_owner(team, username, by)
    memberships.save(person or create_member(username, password, by), account, role)


def remove_member(account: str, username: str, *, by: Any) -> None:
    team = _managed_team(account, by)
    leaving = [row for row in team if row.display_name == username]
    if not leaving:
        raise NoSuchMember
    _require_other_owner(team, username, by)
    for row in leaving:
        memberships.end(row)


def _managed_team(account: str, by: Any) -> list[S3User]:
    """Return the memberships of a team, to an owner. The permission of staff is checked before."""
    if not by.is_staff:
        role = members.accounts_of(by).get(account)
        if role != TeamRole.OWNER:
            raise members.NotForMember if role else NoSuchTeam
        memberships.require_enabled(by, account)
    return list(memberships.all_memberships().filter(account_id=account))


def _require_other_owner(team: list[S3User], username: str, by: Any) -> None:
    owners = (row for row in team if member_users.role_in(row.policies) == TeamRole.OWNER)
    if not by.is_staff and not any(
        row.is_enabled and row.display_name != username for row in owners
    ):
        raise TeamError("You are the team's last owner. Make somebody else an owner first.")


def _existing_member(username: str, password: str) -> User | None:
    """Return the member with this name; None if one can be created with this password."""
    if not re.fullmatch(people.USERNAME_PATTERN, username):
        raise TeamError("A username has letters, digits and any of @ . + - _")
    if password:
        check_new_login(username, password)
        return None
    person = User.objects.filter(username=username).first()
    if person is None or not members.is_member(person) or not person.has_usable_password():
        raise TeamError(
            f"No member logs in as {username} with a password. Give a first password to create "
            "one. With single sign-on, a person's groups decide their teams."
        )
    return person


def check_new_login(username: str, password: str) -> None:
    # Any other name would be stored differently from how it was typed.
    if username != User.normalize_username(username)[:DISPLAY_NAME_CHARS_MAX]:
        raise TeamError(f"Choose a username of at most {DISPLAY_NAME_CHARS_MAX} plain characters.")
    if User.objects.filter(username__iexact=username).exists():
        raise TeamError(f"The username {username} is taken. Choose another one.")
    try:
        validate_password(password)
    except ValidationError as error:
        raise TeamError(" ".join(error.messages)) from None


@transaction.atomic
def create_member(username: str, password: str, by: Any) -> User:
    person = people.make_person(username=username, role=Role.MEMBER, password=password)
    people.inherit_sharing(person, creator=by)
    return person
