"""Replaces passwords. One that somebody else has known takes along what was made with it."""

from typing import Any

from django.contrib.auth.hashers import make_password
from django.contrib.auth.models import User
from django.db import transaction

from rs3gw.common.logs import audit_trail
from rs3gw.common.slots import Slot
from rs3gw.people import members, sources
from rs3gw.people.models import Person

# What a reset adds to `password_generation`. A person's own changes add 1, and cannot outdo it.
RESET_STEP = 1_000_000
# Takes a member's ID, and returns a source for each of their keys.
sources_of_keys: Slot[[str], list[str]] = Slot()


def is_known_to_others(user: User) -> bool | None:
    """Return whether somebody else chose a person's password; None if nobody can tell."""
    is_given = Person.objects.filter(user=user).values_list("is_password_given", flat=True).first()
    # Stored before 0.3.0: every member got their first password from somebody else.
    return True if is_given is None and members.is_member(user) else is_given


def change_own(user: User, password: str, *, revokes: bool = False) -> None:
    """Set a password that the person has chosen. Django ends their other sessions."""
    is_known = bool(is_known_to_others(user))
    stays_known, hashed = is_known and user.check_password(password), make_password(password)
    with transaction.atomic():
        if not User.objects.filter(pk=user.pk, password=user.password).update(password=hashed):
            raise sources.SourceEnded
        user.password = hashed
        revokes |= is_known or sources.has_ended([_locked_person(user).login_id])
        _record(user, is_given=stays_known, step=int(revokes))
    sources.delete_ended_access()


def reset(user: User, password: str | None) -> None:
    """Set a password for somebody else; None leaves them without one."""
    user.password = make_password(password)
    with transaction.atomic():
        User.objects.filter(pk=user.pk).update(password=user.password)
        _record(user, is_given=True, step=RESET_STEP)
    sources.delete_ended_access()


@transaction.atomic
def end_login(user: User) -> None:
    """End all that a person has made with their login so far."""
    person = _locked_person(user)
    # Stored before 0.3.0: tokens and keys that name no source.
    keys = sources_of_keys(person.member_id) if person.member_id else []
    sources.end(person.login_id, *user.api_tokens.values_list("digest", flat=True), *keys)
    user.api_tokens.all().delete()
    person.login_id = sources.new_login_id()
    person.save(update_fields=["login_id"])


def _record(user: User, *, is_given: bool, step: int) -> None:
    after = {"password": "new", **({"made with it": "revoked"} if step else {})}
    audit_trail.record_change("person", user.get_username(), {"password": "old"}, after)
    if step:
        end_login(user)
    person = _locked_person(user)
    person.is_password_given = is_given
    person.password_generation += step
    person.save(update_fields=["is_password_given", "password_generation"])


def _locked_person(user: User) -> Person:
    user.person, _ = Person.objects.select_for_update().get_or_create(user=user)
    return user.person


class ResetByDjango:
    """Django tells its password validators of a password set by `changepassword` or its forms."""

    def validate(self, password: str, user: Any = None) -> None:
        """Accept every password."""

    def get_help_text(self) -> str:
        return ""

    def password_changed(self, password: str, user: User) -> None:
        with transaction.atomic():
            _record(user, is_given=True, step=RESET_STEP)
        sources.delete_ended_access()
