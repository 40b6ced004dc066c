"""Creates teams, and lets owners and admins add and remove members."""

import re
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property
from typing import Any

from django.conf import settings
from django.contrib.auth.models import User
from django.contrib.auth.password_validation import validate_password
from django.core.exceptions import ValidationError
from django.db import transaction

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.pasted_text import name_invisible
from rs3gw.people import members, sources
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role, TeamRole
from rs3gw.s3 import quota_checks, standby_refusals
from rs3gw.s3.accounts import key_sources, makers, memberships, users
from rs3gw.s3.accounts.core import member_users
from rs3gw.s3.accounts.core.checks import DISPLAY_NAME_CHARS_MAX, user_id_problem
from rs3gw.s3.models import S3User
from rs3gw.shared_people import sign_on_registers
from rs3gw.storage.core.quotas import Quota
from rs3gw.storage.quota_usage import QuotaUsage

MEMBERS_MAX = 500
SEE_TEAMS, MANAGE_TEAMS = "auth.view_user", "auth.change_user"


class TeamError(Rs3gwError):
    code = "InvalidRequest"


class BadTeamName(TeamError):
    field = "account"


class BadUsername(TeamError):
    field = "username"


class BadPassword(TeamError):
    field = "password"


class NoSuchTeam(TeamError):
    code = "NoSuchTeam"
    default_message = "There is no such team."


class NoSuchMember(TeamError):
    code = "NoSuchMember"
    default_message = "The team has no such member."


@dataclass(frozen=True)
class Team:
    account: str
    members: dict[str, str]

    def rows(self) -> list[Membership]:
        return memberships_in(self.account)

    @cached_property
    def usage(self) -> QuotaUsage:
        return quota_checks.usage_of_account(self.account)


@dataclass(frozen=True, slots=True, kw_only=True)
class Membership:
    username: str
    role: str
    state: str
    added_by: str
    lapses_at: datetime | None


def memberships_in(account: str) -> list[Membership]:
    rows = memberships.all_memberships().filter(account_id=account).order_by("display_name")
    return list(map(_describe, rows))


def _describe(row: S3User) -> Membership:
    member_id = member_users.member_id_in(row.user_id)
    state = "active" if row.is_enabled and key_sources.is_user_in(row.user_id) else "blocked"
    is_of_sign_on = sign_on_registers.is_known(member_id)
    return Membership(
        username=row.display_name,
        role=member_users.role_in(row.policies) or "",
        state="lapsed" if row.is_enabled and sources.has_lapsed(member_id) else state,
        added_by="single sign-on" if is_of_sign_on else makers.of_user(row.user_id),
        lapses_at=sign_on_registers.lapses_at(member_id),
    )


def require_visible(account: str, viewer: Any) -> None:
    visible = members.visible_accounts(viewer)
    if not (users.account_of(account) == account if visible is None else account in visible):
        raise NoSuchTeam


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
    if problem := user_id_problem(account):
        raise BadTeamName(problem)
    person = _existing_member(owner, password) if owner or password else None
    row = users.create_user(user_id=account, author=by.get_username())
    if quota.to_text():
        users.update_user(row, quota=quota, author=by.get_username())
    if owner:
        memberships.save(person or create_member(owner, password, by), account, TeamRole.OWNER)


def put_member(account: str, username: str, *, role: TeamRole, password: str, by: Any) -> None:
    """Give a member a role in a team. With a password, the person is created."""
    team = managed_team(account, by)
    memberships.check_accounts([account])
    if not by.is_staff:
        standby_refusals.refuse_account_change(account)
    if password or all(row.display_name != username for row in team):
        require_may_add_people(by)
    person = _existing_member(username, password)
    if person is None or account not in members.assigned_accounts(person):
        # A member of single sign-on may have the name that somebody else has at this node.
        require_may_add_people(by)
        require_room(account)
    if role != TeamRole.OWNER:
        _require_other_owner(team, username, by)
    memberships.save(person or create_member(username, password, by), account, role)


def owners_may_add_people() -> bool:
    choice = settings.RS3GW_OWNERS_ADD_PEOPLE
    return choice == "yes" or (choice == "auto" and not settings.RS3GW_OIDC_ISSUER)


def require_may_add_people(by: Any) -> None:
    if not by.is_staff and not owners_may_add_people():
        raise members.NotForMember(
            "Owners cannot add people here. Have the person put into the team's group of single "
            "sign-on, or ask an admin, who can also set RS3GW_OWNERS_ADD_PEOPLE=yes."
        )


def require_room(account: str) -> None:
    if memberships.all_memberships().filter(account_id=account).count() >= MEMBERS_MAX:
        raise TeamError(f"A team has at most {MEMBERS_MAX} members. Remove one first.")


def leave(account: str, person: Any) -> None:
    role = members.assigned_accounts(person).get(account)
    if role is None:
        raise NoSuchTeam
    if role == TeamRole.OWNER:
        team = memberships.all_memberships().filter(account_id=account)
        _require_other_owner(list(team), person.username, person)
    memberships.end(users.get_user(memberships.user_id_of(person, account)))


def remove_member(account: str, username: str, *, by: Any) -> None:
    if not by.is_staff and username == by.get_username():
        leave(account, by)
        return
    team = managed_team(account, by)
    leaving = [row for row in team if row.display_name == username]
    if not leaving:
        raise NoSuchMember
    _require_other_owner(team, username, by)
    for row in leaving:
        memberships.end(row)


def managed_team(account: str, by: Any) -> list[S3User]:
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
        row.display_name != username and memberships.is_acting_owner(row.user_id) for row in owners
    ):
        raise TeamError("You are the team's last owner. Make somebody else an owner first.")


def _existing_member(username: str, password: str) -> User | None:
    """Return the member with this name; None if one can be created with this password."""
    _check_username(username)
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


def _check_username(username: str) -> None:
    if not re.fullmatch(people.USERNAME_PATTERN, username):
        raise BadUsername(
            name_invisible("A username has letters, digits and any of @ . + - _", username)
        )


def check_new_login(username: str, password: str) -> None:
    _check_username(username)
    # Any other name would be stored differently from how it was typed.
    if username != User.normalize_username(username)[:DISPLAY_NAME_CHARS_MAX]:
        raise BadUsername(
            f"Choose a username of at most {DISPLAY_NAME_CHARS_MAX} plain characters."
        )
    if User.objects.filter(username__iexact=username).exists():
        raise BadUsername(f"The username {username} is taken. Choose another one.")
    try:
        validate_password(password)
    except ValidationError as error:
        raise BadPassword(" ".join(error.messages)) from None


@transaction.atomic
def create_member(username: str, password: str, by: Any) -> User:
    person = people.make_person(username=username, role=Role.MEMBER, password=password)
    people.inherit_sharing(person, creator=by)
    return person
