"""Gives all nodes of a region the same people: one encrypted register for each name.

Pages of Django and allauth, the REST API and commands all change people, so `publish_changes`
compares each person with the last shared state. A node keeps its own person when another one has
the name in the region, until an admin chooses. Sessions and single sign-on stay local.

Paired regions that share people get the registers that are marked `is_shared`.
"""

import hashlib
import json
import secrets
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, NamedTuple, NotRequired, TypedDict

from django.conf import settings
from django.contrib.auth.models import Group, User
from django.db import transaction

from cluster import selectors as cluster
from replication.core.events import ReplicationEvent
from replication.core.register_sharing import Comparison, Secrets, Sharing
from replication.log import registers
from replication.log.writes.register_writes import write_register
from replication.regions.agreed import pairing_keys
from replication.regions.core.shares import PERSON_SCOPE, Share
from rs3gw.common import clock
from rs3gw.common.crypto import secretbox
from rs3gw.common.logs import audit_trail
from rs3gw.common.slots import Slot
from rs3gw.people import members, services
from rs3gw.people.core.roles import Role
from rs3gw.people.models import Person
from rs3gw.shared_people import token_registers

PURPOSE = PERSON_SCOPE
PERMISSION_FIELDS = ("is_active", "is_staff", "is_superuser")
PROFILE_FIELDS = ("password", "email", "first_name", "last_name")
RECOVERY_CODES = "recovery_codes"
ROLES = (Role.VIEWER, Role.OPERATOR)
admit_person: Slot[[str, Any], Any] = Slot()
Value = Mapping[str, Any]


class PersonValue(TypedDict):
    """`login` is sealed, and "" for a person who was removed."""

    rank: list[int | bool]
    origin: str
    login: str
    replaces: bool
    removed_origins: NotRequired[list[str]]
    removed_ms: NotRequired[int]
    is_shared: NotRequired[bool]


class Rank(NamedTuple):
    """Of two values of a name the higher one wins, whichever was written later.

    So a new node's first admin replaces nobody, and a new password cannot undo a block or removal.
    """

    generation: int = 0
    is_removed: bool = False
    rights_changes: int = 0
    changes: int = 0
    seniority: int = 0


def publish_changes() -> list[ReplicationEvent]:
    """Replicate local changes of people and tokens to the other nodes; return their events."""
    has_others = settings.RS3GW_CLUSTER_ENABLED or pairing_keys.partners(Share.PEOPLE)
    if not has_others or cluster.write_refusal_reason() or not any(_pending_changes()):
        return []
    # The audit log has these changes already, so the ones gathered here are dropped.
    with audit_trail.collect_changes(), transaction.atomic():
        list(User.objects.select_for_update().order_by("pk"))
        return [event for change in _pending_changes() if (event := change())]


def _pending_changes() -> Iterator[Callable[[], ReplicationEvent | None]]:
    for person in Person.objects.exclude(shared_name="").select_related("user"):
        if person.user is None or person.user.username != person.shared_name:
            yield partial(_publish_removal, person)
    shared: dict[str, Value] = dict(PEOPLE.read_all())
    has_partners = bool(pairing_keys.partners(Share.PEOPLE))
    may_begin = has_partners or cluster.quorum_size() > 1
    related = ("groups", "authenticator_set", "socialaccount_set")
    for user in User.objects.select_related("person").prefetch_related(*related):
        person, value = services.person_for_user(user), shared.pop(user.username, {})
        is_new = may_begin and services.can_be_shared(user) and _is_name_available(user, value)
        sharing = person.is_shared_with_regions
        if has_partners and sharing is None:
            sharing = _decide_sharing(person, is_new=is_new)
            if sharing is not None:
                yield partial(_save_sharing, user, is_shared=sharing)
        is_changed = person.shared_name and person.digest != _digest(_login_data(user))
        is_unmarked = person.shared_name and sharing and not value.get("is_shared")
        if is_changed or is_new or is_unmarked or person.replaces:
            yield partial(_publish_person, user, value)
        elif person.shared_name and _lacks_member_id(user, value):
            yield partial(_apply_register, user.username, value)
    for name, value in shared.items():
        if value["login"]:
            yield partial(_apply_register, name, value)
    yield from token_registers.pending_changes()


def _lacks_member_id(user: User, value: Value) -> bool:
    """Stored before 807d75d1: a member as a person without a role."""
    has_no_role = not user.is_staff and not members.is_member(user)
    return has_no_role and bool(value.get("login") and decrypt_login(value).get("member_id"))


def _decide_sharing(person: Person, *, is_new: bool) -> bool | None:
    """Return whether the regions that share people get this one; None to decide later.

    The decision is final, so that another region cannot lift it by ending the mirror.
    """
    if pairing_keys.keeps_own_settings(is_new=is_new):
        return False
    return True if person.shared_name or is_new else None


def _save_sharing(user: User, *, is_shared: bool) -> None:
    fields = {"is_shared_with_regions": is_shared}
    user.person, _ = Person.objects.update_or_create(user=user, defaults=fields)


def _is_name_available(user: User, value: Value) -> bool:
    """Return whether a name is free. A restart must not bring a removed first admin back."""
    if not value or value["login"]:
        return not value
    is_first_admin = user.username == settings.RS3GW_INIT_ADMIN_USER
    return not is_first_admin and clock.to_ms(user.date_joined) > value["removed_ms"]


def _publish_person(user: User, former: Value) -> ReplicationEvent:
    person, login = services.person_for_user(user), _login_data(user)
    rank, replaces = Rank(*former.get("rank", ())), person.replaces
    if person.shared_name and former and not replaces:
        rights_changes = rank.rights_changes + (login["rights"] != decrypt_login(former)["rights"])
        rank = rank._replace(rights_changes=rights_changes, changes=rank.changes + 1)
        replaces = former["replaces"]
    else:
        generation = rank.generation + bool(former or replaces)
        rank = Rank(generation, seniority=-clock.to_ms(user.date_joined))
    person.origin, person.replaces = _origin_id(user), False
    removed_origins = former.get("removed_origins", [])
    if former.get("is_shared") and former["login"] and former["origin"] != person.origin:
        # Other regions replace a person only by a successor.
        removed_origins = [*removed_origins, former["origin"]]
    person.save()
    value: PersonValue = {
        "rank": list(rank),
        "origin": person.origin,
        "replaces": replaces,
        "removed_origins": removed_origins,
        "login": secretbox.seal_for_cluster(json.dumps(login).encode(), purpose=PURPOSE),
    }
    return write_register(PEOPLE, user.username, _marked(value, person))


def _marked(value: PersonValue, person: Person) -> PersonValue:
    return {**value, "is_shared": True} if person.is_shared_with_regions else value


def _publish_removal(person: Person) -> ReplicationEvent:
    former: Value = PEOPLE.read(person.shared_name) or {}
    value: PersonValue = {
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
    return write_register(PEOPLE, person.shared_name, _marked(value, person))


def _apply_register(name: str, value: Any) -> None:
    if value is None:
        return
    user: Any = User.objects.select_for_update().filter(username=name).first()
    if user is not None:
        origin = _origin_id(user)
        is_same = origin == value["origin"]
        is_obsolete = services.person_for_user(user).is_copy or origin in value["removed_origins"]
        Person.objects.filter(user=user).update(shared_name="")
        is_protected = value.get("is_shared") and services.is_local_to_region(user)
        if is_protected or not (is_same or is_obsolete or value["replaces"]):
            return
        if not value["login"]:
            Person.objects.filter(user=user).delete()
            user.delete()
        elif not is_same:
            _revoke_replaced_user_access(user, value)
    if value["login"]:
        _save_user(user or User(username=name), value)
        token_registers.apply_tokens_of_person(value["origin"])


def _revoke_replaced_user_access(user: Any, value: Value) -> None:
    """Keep the tokens of scripts only where an admin has merged two people of the same role."""
    before, after = _login_data(user)["rights"], decrypt_login(value)["rights"]
    if not value["replaces"] or any(
        before[name] != after[name] for name in (*PERMISSION_FIELDS, "groups")
    ):
        user.api_tokens.all().delete()
    user.socialaccount_set.all().delete()
    user.user_permissions.clear()


def _save_user(user: Any, value: Value) -> None:
    login, origin = decrypt_login(value), value["origin"]
    rights, person = login["rights"], services.person_for_user(user)
    person.is_copy |= user.pk is None
    for field in (*PERMISSION_FIELDS, *PROFILE_FIELDS):
        setattr(user, field, {**login, **rights}[field])
    user.save()
    user.groups.remove(*Group.objects.filter(name__in=ROLES))
    user.groups.add(*Group.objects.filter(name__in=rights["groups"]))
    user.authenticator_set.exclude(type__in=login["factors"]).delete()
    factors = _with_used_recovery_codes(login["factors"], _login_data(user)["factors"])
    for kind, data in factors.items():
        sealed = _convert_secrets(data, services.encrypt_second_factor)
        user.authenticator_set.update_or_create(type=kind, defaults={"data": sealed})
    person.user, person.needs_second_factor = user, rights["needs_second_factor"]
    person.member_id = login.get("member_id", "")
    if value.get("is_shared") or person.origin != origin:
        person.is_shared_with_regions = value.get("is_shared")
    person.shared_name, person.origin = user.username, origin
    # With the factors as they arrived, so that codes which only this node knows as used are sent.
    person.digest = _digest({**_login_data(user), "factors": login["factors"]})
    person.save()


def _with_used_recovery_codes(arrived: Value, known: Value) -> Value:
    """Keep recovery codes used that the writer of the arriving factors did not know about."""
    theirs, ours = arrived.get(RECOVERY_CODES), known.get(RECOVERY_CODES)
    if not theirs or not ours or "seed" not in ours or theirs.get("seed") != ours["seed"]:
        return arrived
    used_mask = theirs["used_mask"] | ours["used_mask"]
    return {**arrived, RECOVERY_CODES: {**theirs, "used_mask": used_mask}}


def _login_data(user: Any) -> dict[str, Any]:
    rights = {field: getattr(user, field) for field in PERMISSION_FIELDS}
    rights["groups"] = sorted(group.name for group in user.groups.all() if group.name in ROLES)
    rights["needs_second_factor"] = services.person_for_user(user).needs_second_factor
    factors = {
        row.type: _convert_secrets(row.data, services.decrypt_second_factor)
        for row in user.authenticator_set.all()
    }
    return {
        **{field: getattr(user, field) for field in PROFILE_FIELDS},
        "rights": rights,
        "factors": factors,
        # Not among the rights, where 807d75d1 refuses what it does not know.
        **({"member_id": members.member_id_of(user)} if members.is_member(user) else {}),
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
    return services.person_for_user(user).origin or new_origin


def decrypt_login(value: Value) -> Any:
    return json.loads(secretbox.unseal_from_cluster(value["login"], purpose=PURPOSE))


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()


PEOPLE = registers.Kind(
    PERSON_SCOPE,
    PersonValue,
    apply=_apply_register,
    keeps=lambda current, other: bool(
        current and other and list(current["rank"]) > list(other["rank"])
    ),
    sharing=Sharing(
        share=Share.PEOPLE,
        compared_as=Comparison("people", "People"),
        mark="is_shared",
        secrets=Secrets(PURPOSE, optional=("login",)),
        admit=admit_person,
    ),
)
