"""Gives all nodes of a region the same people: one encrypted register for each name.

Pages of Django and allauth, the REST API and commands all change people, so `publish_changes`
compares each person with the last shared state. A node keeps its own person when another one has
the name in the region, until an admin chooses. Tokens, sessions and single sign-on stay local.
"""

import hashlib
import json
import secrets
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple

from django.conf import settings
from django.contrib.auth.models import Group, User
from django.db import transaction

from cluster import selectors as cluster
from replication.log import registers
from replication.log.writes.register_writes import put_register
from rs3gw.common import clock
from rs3gw.common.crypto import secretbox
from rs3gw.common.logs import audit_trail
from rs3gw.people import services
from rs3gw.people.core.roles import Role
from rs3gw.people.models import Person

SCOPE = PURPOSE = "person"
PERMISSION_FIELDS = ("is_active", "is_staff", "is_superuser")
PROFILE_FIELDS = ("password", "email", "first_name", "last_name")
ROLES = (Role.VIEWER, Role.OPERATOR)
Value = Mapping[str, Any]


class Rank(NamedTuple):
    """Of two values of a name the higher one wins, whichever was written later.

    So a new node's first admin replaces nobody, and a new password cannot undo a block or removal.
    """

    generation: int = 0
    is_removed: bool = False
    rights_changes: int = 0
    changes: int = 0
    seniority: int = 0


def define_registers() -> None:
    def keeps(current: Any, other: Any) -> bool:
        return bool(current and other and list(current["rank"]) > list(other["rank"]))

    registers.define(SCOPE, _apply_register, keeps=keeps)


def publish_changes() -> None:
    """Replicate local changes of people to the other nodes."""
    if (
        not settings.RS3GW_CLUSTER_ENABLED
        or cluster.write_refusal_reason()
        or not any(_pending_changes())
    ):
        return
    # The audit log has these changes already, so the ones gathered here are dropped.
    with audit_trail.collect_changes(), transaction.atomic():
        list(User.objects.select_for_update().order_by("pk"))
        for change in _pending_changes():
            change()


def _pending_changes() -> Iterator[Callable[[], None]]:
    for person in Person.objects.exclude(shared_name="").select_related("user"):
        if person.user is None or person.user.username != person.shared_name:
            yield partial(_publish_removal, person)
    shared: dict[str, Value] = registers.read_all([SCOPE])
    # Older releases would refuse the registers, which an operator would see as failures.
    may_begin = cluster.quorum_size() > 1 and not cluster.nodes_without("people")
    related = ("groups", "authenticator_set", "socialaccount_set")
    for user in User.objects.select_related("person").prefetch_related(*related):
        person, value = services.person_of(user), shared.pop(user.username, {})
        is_changed = person.shared_name and person.digest != _digest(_login_data(user))
        is_new = may_begin and services.can_be_shared(user) and _is_name_available(user, value)
        if is_changed or is_new or person.replaces:
            yield partial(_publish_person, user, value)
    for name, value in shared.items():
        if value["login"]:
            yield partial(_apply_register, name, value)


def _is_name_available(user: User, value: Value) -> bool:
    """Return whether a name is free. A restart must not bring a removed first admin back."""
    if not value or value["login"]:
        return not value
    is_first_admin = user.username == settings.RS3GW_INIT_ADMIN_USER
    return not is_first_admin and clock.to_ms(user.date_joined) > value["removed_ms"]


def _publish_person(user: User, former: Value) -> None:
    person, login = services.person_of(user), _login_data(user)
    rank, replaces = Rank(*former.get("rank", ())), person.replaces
    if person.shared_name and former and not replaces:
        rights_changes = rank.rights_changes + (login["rights"] != _decrypt_login(former)["rights"])
        rank = rank._replace(rights_changes=rights_changes, changes=rank.changes + 1)
        replaces = former["replaces"]
    else:
        generation = rank.generation + bool(former or replaces)
        rank = Rank(generation, seniority=-clock.to_ms(user.date_joined))
    person.origin, person.replaces = _origin_id(user), False
    person.save()
    value = {
        "rank": list(rank),
        "origin": person.origin,
        "replaces": replaces,
        "removed_origins": former.get("removed_origins", []),
        "login": secretbox.seal_for_cluster(json.dumps(login).encode(), purpose=PURPOSE),
    }
    put_register(scope=SCOPE, name=user.username, value=value)


def _publish_removal(person: Person) -> None:
    former: Value = registers.read(SCOPE, person.shared_name) or {}
    value = {
        "rank": list(Rank(*former.get("rank", ()))._replace(is_removed=True)),
        "origin": person.origin,
        "replaces": False,
        "removed_origins": [*former.get("removed_origins", []), person.origin],
        "removed_ms": clock.now_ms(),
        "login": "",
    }
    # A person who was renamed is a new one to the other nodes.
    Person.objects.filter(pk=person.pk).update(shared_name="", origin="", is_copy=False)
    Person.objects.filter(user=None, shared_name="").delete()
    put_register(scope=SCOPE, name=person.shared_name, value=value)


def _apply_register(name: str, value: Any) -> None:
    if value is None:
        return
    user: Any = User.objects.select_for_update().filter(username=name).first()
    if user is not None:
        origin = _origin_id(user)
        is_same = origin == value["origin"]
        is_obsolete = services.person_of(user).is_copy or origin in value["removed_origins"]
        Person.objects.filter(user=user).update(shared_name="")
        if not (is_same or is_obsolete or value["replaces"]):
            return
        if not value["login"]:
            Person.objects.filter(user=user).delete()
            user.delete()
        elif not is_same:
            _revoke_replaced_access(user, value)
    if value["login"]:
        _save_user(user or User(username=name), _decrypt_login(value), value["origin"])


def _revoke_replaced_access(user: Any, value: Value) -> None:
    """Keep the tokens of scripts only where an admin has merged two people of the same role."""
    before, after = _login_data(user)["rights"], _decrypt_login(value)["rights"]
    if not value["replaces"] or any(
        before[name] != after[name] for name in (*PERMISSION_FIELDS, "groups")
    ):
        user.api_tokens.all().delete()
    user.socialaccount_set.all().delete()
    user.user_permissions.clear()


def _save_user(user: Any, login: Value, origin: str) -> None:
    rights, person = login["rights"], services.person_of(user)
    person.is_copy |= user.pk is None
    for field in (*PERMISSION_FIELDS, *PROFILE_FIELDS):
        setattr(user, field, {**login, **rights}[field])
    user.save()
    user.groups.remove(*Group.objects.filter(name__in=ROLES))
    user.groups.add(*Group.objects.filter(name__in=rights["groups"]))
    user.authenticator_set.exclude(type__in=login["factors"]).delete()
    for kind, data in login["factors"].items():
        sealed = _convert_secrets(data, services.encrypt_factor)
        user.authenticator_set.update_or_create(type=kind, defaults={"data": sealed})
    person.user, person.needs_second_factor = user, rights["needs_second_factor"]
    person.shared_name, person.origin = user.username, origin
    person.digest = _digest(_login_data(user))
    person.save()


def _login_data(user: Any) -> dict[str, Any]:
    rights = {field: getattr(user, field) for field in PERMISSION_FIELDS}
    rights["groups"] = sorted(group.name for group in user.groups.all() if group.name in ROLES)
    rights["needs_second_factor"] = services.person_of(user).needs_second_factor
    factors = {
        row.type: _convert_secrets(row.data, services.decrypt_factor)
        for row in user.authenticator_set.all()
    }
    return {
        **{field: getattr(user, field) for field in PROFILE_FIELDS},
        "rights": rights,
        "factors": factors,
    }


def _convert_secrets(data: Value, convert: Callable[[str], str]) -> dict[str, Any]:
    return {
        name: convert(item) if name in ("secret", "seed") else item for name, item in data.items()
    }


def _origin_id(user: User) -> str:
    """Return the id that distinguishes people of the same name.

    First admins made from the same settings are one person.
    """
    is_first_admin = user.username == settings.RS3GW_INIT_ADMIN_USER
    new_origin = _digest(user.password) if is_first_admin else secrets.token_hex(16)
    return services.person_of(user).origin or new_origin


def _decrypt_login(value: Value) -> Any:
    return json.loads(secretbox.unseal_from_cluster(value["login"], purpose=PURPOSE))


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()
