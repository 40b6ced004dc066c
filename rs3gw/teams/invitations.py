"""Invitations to a team: links that work once, expire, and end with their maker's access.

Each is a register, named by the hash of its code. They stay in their region, so that two sites
that are apart cannot both accept one.
"""

import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import datetime
from hashlib import sha256
from typing import Any

from django.conf import settings
from django.contrib.auth.models import User
from django.db import transaction

from replication.log import registers
from replication.log.writes import key_claims
from replication.log.writes.register_writes import write_register
from rs3gw.common import clock, shared_state
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import audit_trail
from rs3gw.people import current_login, members, sources
from rs3gw.people import services as people
from rs3gw.people.core.roles import Role, TeamRole
from rs3gw.s3 import standby_refusals
from rs3gw.s3.accounts import key_sources, memberships, users
from rs3gw.s3.accounts.core import member_users
from rs3gw.teams import services
from rs3gw.teams.services import TeamError

LIFETIME_DAYS, LIFETIME_DAYS_MAX = 7, 30
OPEN_MAX = 100
NOTE_CHARS_MAX = 100


class NoSuchInvitation(TeamError):
    code = "NoSuchInvitation"
    default_message = (
        "This invitation was used or withdrawn, has expired, or is for another site. "
        "Check that the link is complete, or ask for a new one."
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class Invitation:
    """An invitation without its code.

    Attributes:
        granted_by: The user that it depends on: an owner's membership, or for an admin the account.
        granted_since_ms: When that user was created. A later one of the same ID does not count.
        is_shared: Whether another region controls its maker, and so the new person.
    """

    id: str
    team: str
    role: TeamRole
    note: str
    invited_by: str
    expires_ms: int
    sources: list[str]
    granted_by: str
    granted_since_ms: int
    is_shared: bool

    @property
    def expires_at(self) -> datetime:
        return clock.from_ms(self.expires_ms)


INVITATIONS = registers.Kind(
    "invitation", Invitation, keeps=lambda current, other: bool(other and not current)
)


def invite(
    team: str, *, role: TeamRole, note: str = "", lifetime_days: int = LIFETIME_DAYS, by: Any
) -> tuple[Invitation, str]:
    """Create an invitation; return it with its code, which cannot be read again."""
    services.managed_team(team, by)
    memberships.check_accounts([team])
    services.require_may_add_people(by)
    # Also for staff: nobody could accept it here.
    standby_refusals.refuse_account_change(team)
    if not users.get_user(team).is_enabled:
        raise TeamError(f"The team {team} is disabled. Enable it first.")
    for stale in _stored(team):
        if not _is_open(stale):
            _write(stale.id, None)
    if len(_stored(team)) >= OPEN_MAX:
        raise TeamError(f"A team has at most {OPEN_MAX} open invitations. Withdraw one first.")
    code, expires_ms = secrets.token_hex(24), clock.now_ms() + lifetime_days * 86_400_000
    if ends_at := current_login.ends_at():
        expires_ms = min(expires_ms, clock.to_ms(ends_at))
    granted_by = team if by.is_staff else memberships.user_id_of(by, team)
    invitation = Invitation(
        id=_id_of(code),
        team=team,
        role=TeamRole(role),
        note=note,
        invited_by=by.get_username(),
        expires_ms=expires_ms,
        sources=current_login.sources_now(),
        granted_by=granted_by,
        granted_since_ms=key_sources.user_created_ms(granted_by),
        is_shared=current_login.is_shared(),
    )
    _write(invitation.id, invitation)
    _record(invitation, "open")
    return invitation, code


def open_invitations(team: str | None = None) -> list[Invitation]:
    return list(filter(_is_open, _stored(team)))


def withdraw(team: str, invitation_id: str, *, by: Any) -> None:
    services.managed_team(team, by)
    invitation = next((one for one in _stored(team) if one.id == invitation_id), None)
    if invitation is None:
        raise NoSuchInvitation("The team has no such invitation. It may have been used meanwhile.")
    _write(invitation.id, None)
    _record(invitation, "withdrawn")


def delete_ended() -> None:
    """Delete the invitations that must not work again, whatever changes later."""
    for one in filter(_has_ended, _stored(None)):
        # A node that takes no writes now must still be able to demote a person.
        with suppress(Rs3gwError):
            _write(one.id, None)
            _record(one, "ended")


def find(code: str) -> Invitation:
    invitation = INVITATIONS.read(_id_of(code))
    if invitation is None or not _is_open(invitation):
        raise NoSuchInvitation
    return invitation


def check_can_join(person: Any, invitation: Invitation) -> None:
    if not members.is_member(person):
        raise TeamError("Staff cannot join a team. Log out, and open the link again.")
    if not person.has_usable_password():
        raise TeamError("With single sign-on, your groups decide your teams. Ask an admin.")
    if invitation.team in members.assigned_accounts(person):
        raise TeamError(f"You are in {invitation.team} already. The link is still unused.")
    left_hlc = users.USERS.last_delete_hlc(memberships.user_id_of(person, invitation.team))
    if left_hlc > INVITATIONS.last_write_hlc(invitation.id):
        raise NoSuchInvitation(
            f"This invitation is from before you left {invitation.team}. Ask for a new one."
        )


def accept(code: str, person: Any) -> Invitation:
    """Let a member join another team."""
    with _claimed(code) as invitation:
        check_can_join(person, invitation)
        _write(invitation.id, None)
        _join(person, invitation)
    return invitation


def sign_up(code: str, *, username: str, password: str) -> tuple[Invitation, User]:
    """Create a member with a password that nobody else knows."""
    with _claimed(code) as invitation:
        services.check_new_login(username, password)
        _write(invitation.id, None)
        with transaction.atomic():
            user = people.make_person(username=username, role=Role.MEMBER, password=password)
            user.person.is_password_given = False
            user.person.is_shared_with_regions = invitation.is_shared or None
            user.person.save()
        _join(user, invitation)
    return invitation, user


@contextmanager
def _claimed(code: str) -> Iterator[Invitation]:
    """Keep other requests, also at other nodes, from using an invitation."""
    with (
        key_claims.lock_settings_at_live_members(f"invitation/{find(code).id}"),
        shared_state.locked(settings.RS3GW_DATA_DIR / "invitations.lock"),
    ):
        invitation = find(code)
        standby_refusals.refuse_account_change(invitation.team)
        services.require_room(invitation.team)
        yield invitation


def _join(person: Any, invitation: Invitation) -> None:
    memberships.save(person, invitation.team, invitation.role, made_by=invitation.invited_by)
    _record(invitation, f"accepted by {person.username}")


def _is_open(one: Invitation) -> bool:
    account, is_by_owner = users.find_user(one.team), one.granted_by != one.team
    if is_by_owner and not (
        services.owners_may_add_people() and memberships.is_acting_owner(one.granted_by)
    ):
        return False
    return (
        bool(account and account.is_enabled)
        and one.expires_ms > clock.now_ms()
        and one.granted_since_ms == key_sources.user_created_ms(one.granted_by)
        and sources.hold(one.sources)
        and not _has_ended(one)
    )


def _has_ended(one: Invitation) -> bool:
    """A block only pauses an invitation, but its maker's demotion ends it.

    So does any removal end those for owners: whoever has seen a link can use it under a new name.
    """
    changes = users.USERS.history(
        register__name__startswith=member_users.PREFIX,
        register__name__endswith=member_users.id_suffix(one.team),
        hlc__gt=INVITATIONS.last_write_hlc(one.id),
    )
    if one.role == TeamRole.OWNER and any(change.is_deleted for change in changes):
        return True
    if one.granted_by == one.team:
        return sources.lacks_permission(one.sources, services.MANAGE_TEAMS)
    return any(
        member_users.role_in(change.value.get("policies", {})) != TeamRole.OWNER
        for change in changes
        if change.name == one.granted_by and change.value
    )


def _stored(team: str | None) -> list[Invitation]:
    found = (write.value for write in INVITATIONS.current(is_deleted=False))
    return [one for one in found if one and team in (None, one.team)]


def _id_of(code: str) -> str:
    return sha256(code.strip().encode(errors="replace")).hexdigest()[:32]


def _write(invitation_id: str, value: Invitation | None) -> None:
    # `_record` says it in words that people can read.
    with audit_trail.collect_changes():
        write_register(INVITATIONS, invitation_id, value, author=current_login.name())


def _record(one: Invitation, state: str) -> None:
    facts = {"team": one.team, "role": one.role, "by": one.invited_by, "state": state}
    audit_trail.record_change("invitation", one.note or one.id, None, facts)
