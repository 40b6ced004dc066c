"""Validates a person whom another region sends, and decides whether they take effect here.

A name that somebody else has here is never displaced. Each region counts the generations of a name
by itself, so the rank is translated.
"""

import re
from collections.abc import Mapping
from typing import Any

from allauth.mfa.models import Authenticator
from django.conf import settings
from django.contrib.auth.models import User

from replication.core.failure_causes import Cause
from replication.log import registers
from replication.models import AppliedActor
from replication.regions.agreed import pairing_keys
from replication.regions.gate.core.refusal import Refusal
from replication.regions.gate.shared_settings import NAME_TAKEN
from rs3gw.people import services
from rs3gw.people.core import login_merging
from rs3gw.shared_people import people_registers
from rs3gw.shared_people.people_registers import PEOPLE, PERMISSION_FIELDS, ROLES, Rank, Value

_PROFILE_CHARS_MAX = {"password": 128, "email": 254, "first_name": 150, "last_name": 150}
_SECRET_OF_FACTOR = {Authenticator.Type.TOTP: "secret", Authenticator.Type.RECOVERY_CODES: "seed"}
_ORIGIN = re.compile("[0-9a-f]{32,64}")


def validate_remote_person(name: str, value: Any) -> registers.Value | Refusal:
    """Return the value to store for another region's person; raises `ValueError`."""
    _validate(name, value)
    stored: Value = PEOPLE.read(name) or {}
    user = User.objects.filter(username=name).first()
    is_returning = _is_returning(name, value, stored)
    if is_returning:
        stored = {**stored, "removed_origins": set(stored["removed_origins"]) - {value["origin"]}}
    if _is_username_taken(value, stored, user):
        return NAME_TAKEN
    rank, former = Rank(*value["rank"]), Rank(*stored.get("rank", ()))
    is_other = bool(stored) and stored["origin"] != value["origin"]
    # Its predecessors may be in the same batch, and not stored yet.
    known = {value["origin"], stored.get("origin"), *stored.get("removed_origins", ())}
    skipped = len(set(value["removed_origins"]) - known)
    rank = rank._replace(generation=former.generation + is_other + is_returning + skipped)
    if user is not None and (is_other or rank >= former) and _removes_last_admin(user, value):
        why = f"{name} is the last admin of {settings.RS3GW_REGION}; create another one there"
        return Refusal("parked", Cause.NOT_SHARED, why)
    return {
        "rank": list(rank),
        "origin": value["origin"],
        "replaces": bool(stored.get("replaces")) and not is_other,
        "removed_origins": sorted({*stored.get("removed_origins", ()), *value["removed_origins"]}),
        **({} if value["login"] else {"removed_ms": value["removed_ms"]}),
        "login": value["login"],
        "is_shared": True,
    }


def _is_returning(name: str, value: Value, stored: Value) -> bool:
    """Return whether a new mirror brings back a person who was removed here after the last one."""
    last = PEOPLE.last_write(name)
    if last is None or not value["login"] or stored.get("origin") != value["origin"]:
        return False
    is_from_here = not AppliedActor.objects.filter(actor=last.actor, is_remote=True).exists()
    return is_from_here and pairing_keys.is_removed_between_mirrors(stored)


def _is_username_taken(value: Value, stored: Value, user: User | None) -> bool:
    # The arriving person may succeed an earlier one of the name, whose removal is still on its way.
    may_replace = {value["origin"], *value["removed_origins"]}
    if user is not None:
        person = services.person_for_user(user)
        if not person.is_shared_with_regions or person.origin not in may_replace:
            return True
    if stored.get("login"):
        return not stored.get("is_shared") or stored["origin"] not in may_replace
    return value["origin"] in stored.get("removed_origins", ())


def _removes_last_admin(user: User, value: Value) -> bool:
    admins = User.objects.filter(is_superuser=True, is_active=True)
    if list(admins.values_list("pk", flat=True)[:2]) != [user.pk]:
        return False
    rights = people_registers.decrypt_login(value)["rights"] if value["login"] else {}
    return not all(rights.get(field) for field in PERMISSION_FIELDS)


def _validate(name: str, value: Value) -> None:
    rank, origins = value["rank"], [value["origin"], *value["removed_origins"]]
    checks = {
        "name": re.fullmatch(r"[\w.@+-]{1,150}", name),
        "rank": len(rank) == len(Rank._fields) and all(isinstance(one, int) for one in rank),
        "origin": all(map(_ORIGIN.fullmatch, origins)),
        "removal": bool(rank[1]) != bool(value["login"]),
        "login": _is_valid_login(people_registers.decrypt_login(value))
        if value["login"]
        else value["login"] == "" and type(value["removed_ms"]) is int,
    }
    if wrong := [field for field, is_good in checks.items() if not is_good]:
        raise ValueError(f"{', '.join(wrong)} of the person cannot be read")


def _is_valid_login(login: Value) -> bool:
    rights, generation = login["rights"], login.get("password_generation", 0)
    return (
        all(_is_text(login[field], most) for field, most in _PROFILE_CHARS_MAX.items())
        and rights.keys() == {*PERMISSION_FIELDS, "needs_second_factor", "groups"}
        and all(type(rights[field]) is bool for field in rights.keys() - {"groups"})
        and bool(re.fullmatch("([0-9a-f]{24})?", login.get("member_id", "")))
        and bool(re.fullmatch("([0-9a-f]{64})?", login.get("login_id", "")))
        and type(generation) is int
        and 0 <= generation < 2**53
        and type(login.get("is_password_given", False)) is bool
        and login_merging.has_valid_versions(login)
        and set(rights["groups"]) <= set(ROLES)
        and all(_is_valid_second_factor(kind, data) for kind, data in login["factors"].items())
    )


def _is_valid_second_factor(kind: str, data: Mapping[str, Any]) -> bool:
    has_mask = kind == Authenticator.Type.TOTP or type(data["used_mask"]) is int
    return has_mask and _is_text(data[_SECRET_OF_FACTOR[kind]], 200)


def _is_text(value: object, chars_max: int) -> bool:
    return isinstance(value, str) and len(value) <= chars_max and "\0" not in value
