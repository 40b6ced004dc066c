"""A call of IAM, which reads and writes only what belongs to the caller's account."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from replication.log.writes.register_writes import change_register, write_register
from rs3gw.common import clock
from rs3gw.s3.accounts import cached_users, iam_entities
from rs3gw.s3.accounts.core import iam_records
from rs3gw.s3.accounts.iam_entities import REGISTERS, Entity, Kind
from rs3gw.s3.core import xml
from rs3gw.s3.iam.core.query_protocol import IamError, Parameters, list_xml
from rs3gw.s3.request import Identity

PAGED = "Marker MaxItems"
NAMED_BY: dict[Kind, str] = {"user": "UserName", "group": "GroupName", "policy": "PolicyArn"}
# The fields in which a user or group lists its groups and managed policies.
LISTED_IN: dict[Kind, str] = {"group": "groups", "policy": "attached_policies"}


class Action(NamedTuple):
    """An action of IAM.

    Attributes:
        run: Returns the XML of the result.
        kind: What its resource is; None for the account as a whole.
        parameters: The names that it accepts, separated by spaces; None for any.
    """

    run: Callable[[Call], str | None]
    kind: Kind | None
    parameters: str | None


@dataclass(slots=True)
class Call:
    caller: Identity
    author: str
    parameters: Parameters
    _entities: dict[Kind, list[Entity]] = field(default_factory=dict)

    @property
    def account(self) -> str:
        return self.caller.owner

    @property
    def number(self) -> str:
        return cached_users.account_number(self.account)

    @property
    def is_by_account(self) -> bool:
        return self.caller.user_id == self.account

    def entities(self, kind: Kind) -> list[Entity]:
        if kind not in self._entities:
            self._entities[kind] = iam_entities.entities_of(self.account, kind)
        return self._entities[kind]

    def user_with_id(self, user_id: str) -> Entity | None:
        return next((one for one in self.entities("user") if one.entity_id == user_id), None)

    def find(self, kind: Kind) -> Entity | None:
        """Return the user, group or policy that the parameters name."""
        name = self.parameters[NAMED_BY[kind]]
        if kind == "policy":
            return iam_entities.find_policy(self.account, name)
        return iam_entities.named(self.entities(kind), name)

    def get(self, kind: Kind) -> Entity:
        entity = self.find(kind)
        if entity is None:
            raise no_such(kind, self.parameters[NAMED_BY[kind]])
        return entity

    def get_for_change(self, kind: Kind) -> Entity:
        entity = self.get(kind)
        if entity.is_built_in:
            raise IamError(
                "AccessDenied", f"{entity.name} is built in. Create a policy of your own."
            )
        return entity

    def save(self, entity: Entity, **fields: Any) -> None:
        """Change some fields of a register, or create it."""
        kind, name, before = REGISTERS[entity.kind], entity.entity_id, entity.read()
        after = without_deleted_links(before | fields)
        change_register(kind, name, before, after, author=self.author)

    def delete(self, entity: Entity) -> None:
        write_register(REGISTERS[entity.kind], entity.entity_id, None, author=self.author)

    def page(self, entities: Iterable[Entity]) -> tuple[list[Entity], str]:
        prefix = self.parameters.get("PathPrefix")
        wanted = (one for one in entities if one.path.startswith(prefix))
        return self.parameters.page(wanted, lambda one: f"{one.name} {one.kind} {one.number}")

    def page_xml(
        self, name: str, entities: Iterable[Entity], as_xml: Callable[[Entity], str]
    ) -> str:
        shown, ending = self.page(entities)
        return list_xml(name, map(as_xml, shown)) + ending


def without_deleted_links(value: dict[str, Any]) -> dict[str, Any]:
    """Drop groups and policies that one node deleted while another, cut off, added them here."""
    return value | {
        name: [one for one in value[name] if not _is_deleted(kind, one)]
        for kind, name in LISTED_IN.items()
        if name in value
    }


def _is_deleted(kind: Kind, name: str) -> bool:
    last = REGISTERS[kind].last_write(name) if iam_records.owner_of(name) else None
    return bool(last and last.is_deleted)


def no_such(what: str, name: str) -> IamError:
    return IamError("NoSuchEntity", f"The {what} with name {name} cannot be found.")


def date_text(at_ms: int) -> str:
    return f"{clock.from_ms(at_ms):%Y-%m-%dT%H:%M:%SZ}"


def name_and_id_xml(entity: Entity) -> str:
    noun = entity.kind.title()
    return xml.tag(f"{noun}Name", entity.name) + xml.tag(f"{noun}Id", entity.entity_id)


def entity_xml(entity: Entity) -> str:
    created = date_text(entity.details.get("created_at_ms", 0))
    return name_and_id_xml(entity) + xml.tags(Path=entity.path, Arn=entity.arn, CreateDate=created)
