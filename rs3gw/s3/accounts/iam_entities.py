"""Finds the users, groups and policies of one account by the names that they have in IAM."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any, Literal

from django.db.models import QuerySet

from replication.log import registers
from rs3gw.common import clock
from rs3gw.s3.accounts import cached_users
from rs3gw.s3.accounts.account_registers import GROUPS, POLICIES, USERS
from rs3gw.s3.accounts.core import iam_records, member_users
from rs3gw.s3.accounts.core.iam_records import BUILT_IN_POLICIES, BUILT_IN_PREFIX, Details
from rs3gw.s3.core.policies.model import Principal
from rs3gw.s3.models import S3User

Kind = Literal["user", "group", "policy"]
REGISTERS: dict[Kind, registers.Kind[Any]] = {"user": USERS, "group": GROUPS, "policy": POLICIES}


@dataclass(frozen=True, slots=True)
class Entity:
    """A user, group or policy; `entity_id` names its register, and `number` its account."""

    kind: Kind
    entity_id: str
    number: str
    name: str
    details: Details

    @property
    def path(self) -> str:
        return self.details.get("path", "/")

    @property
    def arn(self) -> str:
        return f"arn:aws:iam::{self.number}:{self.kind}{self.path}{self.name}"

    @property
    def tags(self) -> dict[str, str]:
        return {pair[0]: pair[1] for pair in self.details.get("tags", [])}

    @property
    def is_built_in(self) -> bool:
        return self.entity_id in BUILT_IN_POLICIES

    def read(self) -> dict[str, Any]:
        """Return the value of its register; empty if it was deleted meanwhile."""
        if self.is_built_in:
            return {"document": BUILT_IN_POLICIES[self.entity_id]}
        return REGISTERS[self.kind].read(self.entity_id) or {}


BUILT_IN = tuple(
    Entity("policy", name, "aws", name.removeprefix(BUILT_IN_PREFIX), {"default_version": "v1"})
    for name in BUILT_IN_POLICIES
)


def users_of(account: str) -> QuerySet[S3User]:
    return S3User.objects.filter(account_id=account).exclude(user_id=account)


def entities_of(account: str, kind: Kind) -> list[Entity]:
    """Return all of a kind, without memberships.

    Nodes that were cut off may have given a name away twice. The younger entity then gets the end
    of its ID appended, so that both can be seen and deleted.
    """
    found, taken = [], set()
    for entity in sorted(_stored_entities(account, kind), key=_seniority):
        is_duplicate = "name" in entity.details and entity.name.lower() in taken
        unique = f"{entity.name[:50]}-{entity.entity_id[-iam_records.RANDOM_CHARS :]}"
        found.append(replace(entity, name=unique) if is_duplicate else entity)
        taken.add(entity.name.lower())
    return found


def _seniority(entity: Entity) -> tuple[bool, int, str]:
    return "name" in entity.details, entity.details.get("created_at_ms", 0), entity.entity_id


def _stored_entities(account: str, kind: Kind) -> Iterator[Entity]:
    number = cached_users.account_number(account)
    if kind != "user":
        for name, details in _details(kind, name__startswith=iam_records.owned_prefix(account)):
            # SQLite ignores case in that query.
            if details and iam_records.owner_of(name) == account:
                yield Entity(kind, name, number, details["name"], details)
        return
    users = users_of(account)
    stored = dict(_details(kind, name__in=users.values("user_id")))
    for user_id, created_at in users.values_list("user_id", "created_at"):
        if not member_users.member_id_in(user_id):
            own = Details(created_at_ms=clock.to_ms(created_at))
            own.update(stored.get(user_id) or Details())
            yield Entity(kind, user_id, number, own.get("name", user_id), own)


def _details(kind: Kind, **where: Any) -> list[tuple[str, Details | None]]:
    found = REGISTERS[kind].current(is_deleted=False, value__has_key="iam", **where)
    return [(one.name, value["iam"]) for one in found if (value := one.value)]


def named(entities: list[Entity], name: str) -> Entity | None:
    """Return the one with a name in any case. An admin's users may differ in case only."""
    similar = [one for one in entities if one.name.lower() == name.lower()]
    return min(similar, key=lambda one: one.name != name, default=None)


def find_policy(account: str, arn: str) -> Entity | None:
    """Return a built-in policy, or one of the account, which the ARN names by number or ID."""
    by_id, by_number = (
        f"arn:aws:iam::{one}:" for one in (account, cached_users.account_number(account))
    )
    spellings = (arn.lower(), arn.replace(by_id, by_number, 1).lower())
    policies = (*BUILT_IN, *entities_of(account, "policy"))
    return next((one for one in policies if one.arn.lower() in spellings), None)


def label_of(kind: Kind, name: str) -> str:
    """Return the stored name of a group or policy for people, such as `read (IAM of blue)`."""
    account = iam_records.owner_of(name)
    value = REGISTERS[kind].read(name) if account else None
    return f"{value['iam']['name']} (IAM of {account})" if value and "iam" in value else name


def principals_of(account: str) -> list[Principal]:
    """Return the users and members of an account, with the names that policies know them by."""
    users = users_of(account)
    details = dict(_details("user", name__in=users.values("user_id")))
    return [
        Principal(
            account,
            user_id,
            iam_name=iam_records.path_and_name(details.get(user_id) or Details()),
            member_name=name if member_users.member_id_in(user_id) else "",
        )
        for user_id, name in users.values_list("user_id", "display_name")
    ]
