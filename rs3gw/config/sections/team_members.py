"""Members of teams who log in with a password. With single sign-on, groups decide instead."""

import re

from django.contrib.auth.models import User

from rs3gw.common.pasted_text import name_invisible
from rs3gw.config.core.document import BadField, Fields, SectionSchema
from rs3gw.config.core.plan import Action, Change
from rs3gw.config.sections.section import SECRET, Section, check_fields
from rs3gw.people import current_login, members
from rs3gw.people import services as people
from rs3gw.people.core.roles import TeamRole
from rs3gw.teams import services as teams


def _validate_fields(name: str, fields: Fields) -> Fields:
    if not re.fullmatch(people.USERNAME_PATTERN, name):
        raise ValueError(
            name_invisible("a username has letters, digits and any of @ . + - _", name)
        )
    check_fields(User(email=fields["email"]), {"email"})
    for account, role in fields["accounts"].items():
        if not isinstance(account, str) or role not in list(TeamRole):
            raise BadField("each account has the role reader, writer or owner", "accounts")
    return fields


def _read() -> dict[str, Fields]:
    return {
        person.username: {
            "accounts": {
                name: str(role) for name, role in members.assigned_accounts(person).items()
            },
            "email": person.email,
            "is_active": person.is_active,
        }
        for person in User.objects.filter(is_staff=False).select_related("person")
        if members.is_member(person) and person.has_usable_password()
    }


def _save(change: Change, author: str) -> None:
    fields = {name: change.after[name] for name in ("accounts", "email", "is_active")}
    if change.action == Action.CREATE:
        members.check_accounts(fields["accounts"])
        teams.check_new_login(change.name, change.secret)
        person = teams.create_member(change.name, change.secret, current_login.person())
    else:
        person = _manageable(change.name)
    people.change_person(person, **fields)


def _manageable(name: str) -> User:
    person = User.objects.get(username=name, is_staff=False)
    if not current_login.may_manage(current_login.person(), person):
        raise teams.TeamError(people.OWN_PERSON_REFUSAL)
    return person


MEMBERS = Section(
    kind=SectionSchema(
        section="members",
        noun="member",
        defaults={"accounts": {}, "email": "", "is_active": True, SECRET: ""},
        create_only=frozenset({SECRET}),
        refers={"accounts": "users"},
        check=_validate_fields,
    ),
    permission=teams.MANAGE_TEAMS,
    read=_read,
    save=_save,
    remove=lambda name, author: people.remove_person(_manageable(name)),
)
