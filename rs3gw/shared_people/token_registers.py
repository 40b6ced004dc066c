"""Replicates API tokens to all nodes of the region, and to paired regions that share people.

Each token has a register, a small replicated value, which is named by the token's hash (`digest`).
Every node keeps its `ApiToken` rows in step with the registers. A register names the token's person
by a unique ID (the person's `origin`, or the ID of single sign-on), and not by user name. So it has
no effect on a node where the name belongs to somebody else.

Revoking a token deletes its register, and no later write can bring the register back. A token also
lists its sources, the login and the tokens from which it was made, and ends when any of them ends.
The end of such a source is replicated as a deleted register here too.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Any, NotRequired, TypedDict

from django.conf import settings
from django.contrib.auth.models import User
from django.db import transaction
from django.db.models import Q

from cluster import selectors as cluster
from replication.core.events import ReplicationEvent
from replication.core.register_sharing import Comparison, Sharing
from replication.log import registers
from replication.log.writes import write_modes
from replication.log.writes.register_writes import write_register
from replication.regions.agreed import pairing_keys
from replication.regions.core.shares import TOKEN_SCOPE, Share
from rs3gw.common import clock
from rs3gw.common.logs import audit_trail
from rs3gw.common.prepared_query import prepared
from rs3gw.people import services, sources
from rs3gw.people.core.roles import Role
from rs3gw.people.models import ApiToken, EndedSource, Person

Value = Mapping[str, Any]
# The greatest length of each text in a token from another region.
_TEXT_CHARS_MAX = {"person": 64, "username": 150, "name": 100}
# The latest time that is accepted from another region, in Unix milliseconds.
_YEAR_9000_MS = 221_845_392_000_000
_unpublished_ends = prepared(EndedSource.objects.filter(is_published=False))
_shared_people = prepared(Person.objects.filter(Q(shared_name__gt="") | Q(sign_on_id__gt="")))
_tokens_of_shared_people = prepared(
    ApiToken.objects.filter(
        Q(user__person__shared_name__gt="") | Q(user__person__sign_on_id__gt="")
    ).select_related("user__person")
)


class TokenValue(TypedDict):
    """The value of a token's register.

    Attributes:
        person: The unique ID of the token's person.
        expires_ms: When the token expires, in Unix milliseconds; 0 for never.
        is_shared: Whether the token is shared with paired regions.
    """

    person: str
    username: str
    name: str
    role: str
    created_ms: int
    expires_ms: int
    is_shared: bool
    sources: NotRequired[list[str]]


def has_neighbours() -> bool:
    """Return whether the region has other nodes. Once this node has joined, joining nodes count."""
    return cluster.quorum_size() > 1 or bool(cluster.peers() and cluster.self_info().is_member)


def should_replicate_tokens() -> bool:
    """Return whether any other node or region needs the tokens and the used one-time codes."""
    has_members = settings.RS3GW_CLUSTER_ENABLED and has_neighbours()
    return bool(has_members or pairing_keys.partners(Share.PEOPLE))


def pending_changes() -> Iterator[Callable[[], ReplicationEvent | None]]:
    """Yield a function for each difference between the local rows and the registers, to mend it.

    The functions publish ended sources and this node's new tokens, revoke tokens whose source has
    ended, and create the rows that this node lacks.
    """
    if not should_replicate_tokens():
        return
    for ended in _unpublished_ends():
        yield partial(write_register, TOKENS, ended.source, None)
    shared = TOKENS.read_all()
    for digest, known in list(shared.items()):
        if sources.has_ended(known.get("sources", ())):
            del shared[digest]
            yield partial(write_register, TOKENS, digest, None)
    for token in _tokens_of_shared_people():
        stored, value = shared.pop(token.digest, None), _to_register_value(token)
        is_unmarked = stored is not None and value["is_shared"] and not stored.get("is_shared")
        if (
            stored
            and stored.get("sources")
            and not token.sources
            and stored["person"] == value["person"]
        ):
            yield partial(_apply, token.digest, stored)
        elif stored is None or is_unmarked or stored["person"] != value["person"]:
            yield partial(_publish, token.digest, value)
    people = {_id_of(person): person for person in _shared_people() if person.user_id}
    for digest, stored in shared.items():
        if _may_own_token(people.get(stored["person"]), stored):
            yield partial(_apply, digest, stored)


def is_revoked(digest: str) -> bool:
    """Return whether a token's register was written once and has been deleted."""
    return bool(TOKENS.last_write_hlc(digest)) and TOKENS.read(digest) is None


def _publish(digest: str, value: TokenValue) -> ReplicationEvent | None:
    """Write a token's register. If the token was revoked meanwhile, delete its row instead."""
    if is_revoked(digest):
        ApiToken.objects.filter(digest=digest).delete()
        return None
    return write_register(TOKENS, digest, value)


def publish_revocation(digest: str) -> None:
    """Delete a token's register, and after the commit wait briefly for the other nodes."""
    if should_replicate_tokens() or TOKENS.read(digest):
        # The audit log names the token itself; its hash would mean nothing there.
        with audit_trail.collect_changes():
            event = write_register(TOKENS, digest, None)
        transaction.on_commit(partial(write_modes.wait_for_members, event))


def apply_tokens_of_person(origin: str) -> None:
    """Create the rows of a person's tokens, whose registers may have arrived before the person."""
    for digest, value in TOKENS.read_all().items():
        if value["person"] == origin:
            _apply(digest, value)


def _apply(digest: str, value: TokenValue | None) -> None:
    """Create or delete this node's row of a token to match its register."""
    rows = ApiToken.objects.filter(digest=digest)
    if value is None:
        sources.end(digest)
        EndedSource.objects.filter(source=digest).update(is_published=True)
    if value is None or sources.has_ended([digest]):
        rows.delete()
        return
    named = value["person"]
    rows.exclude(user__person__origin=named).exclude(user__person__sign_on_id=named).delete()
    is_named = Q(origin=named, shared_name__gt="") | Q(sign_on_id=named, sign_on_id__gt="")
    person = Person.objects.filter(is_named, user__isnull=False).first()
    if person is not None and _may_own_token(person, value):
        expires_ms = value["expires_ms"]
        fields = {
            "user": User.objects.get(person=person),
            "name": value["name"],
            "role": value["role"],
            "sources": value.get("sources"),
            "created_at": clock.from_ms(value["created_ms"]),
            "expires_at": clock.from_ms(expires_ms) if expires_ms else None,
        }
        ApiToken.objects.get_or_create(digest=digest, defaults=fields)
        if "sources" in value:
            rows.update(sources=value["sources"])


def _may_own_token(person: Person | None, value: Value) -> bool:
    """Return whether a token may act for a person.

    A shared token may act only for a shared person. Otherwise another region could make tokens for
    this region's own people.
    """
    if person is None or person.user_id is None:
        return False
    return _is_shared_with_regions(person) or not value["is_shared"]


def _is_shared_with_regions(person: Person) -> bool:
    return bool(person.shared_name and person.is_shared_with_regions)


def _id_of(person: Person) -> str:
    """Return the ID by which a register names a person."""
    return person.origin if person.shared_name else person.sign_on_id


def _to_register_value(token: ApiToken) -> TokenValue:
    person = token.user.person
    value: TokenValue = {
        "person": _id_of(person),
        "username": person.shared_name or token.user.username,
        "name": token.name,
        "role": token.role,
        "created_ms": clock.to_ms(token.created_at),
        "expires_ms": clock.to_ms(token.expires_at) if token.expires_at else 0,
        "is_shared": _is_shared_with_regions(person),
    }
    return {**value, "sources": token.sources} if token.sources else value


def validate_remote_token(digest: str, value: Any) -> registers.Value:
    """Validate a token's register from another region, and return it with only the known fields.

    Raises:
        ValueError: The name or the value is malformed.
    """
    if not re.fullmatch("[0-9a-f]{64}", digest):
        raise ValueError("the name of the token is not a hash")
    if value is None:
        return None
    texts = {name: value[name] for name in _TEXT_CHARS_MAX}
    times = {name: value[name] for name in ("created_ms", "expires_ms")}
    for name, text in texts.items():
        if not isinstance(text, str) or len(text) > _TEXT_CHARS_MAX[name] or "\0" in text:
            raise ValueError(f"{name} of the token cannot be read")
    if not all(type(time) is int and 0 <= time < _YEAR_9000_MS for time in times.values()):
        raise ValueError("the times of the token cannot be read")
    if named := list(value.get("sources", ())):
        if len(named) > 2 * services.TOKENS_MAX or not all(map(sources.SOURCE.fullmatch, named)):
            raise ValueError("the sources of the token cannot be read")
        texts["sources"] = named
    return {**texts, **times, "role": Role(value["role"]).value, "is_shared": True}


def _keeps(current: TokenValue | None, other: TokenValue | None) -> bool:
    """Return whether a register's current value wins over a concurrent one, even a later one.

    A revocation always wins. So does a value with `sources` over one without, because the build
    807d75d1 stored events that leave them out.
    """
    return bool(other and (not current or ("sources" in current and "sources" not in other)))


TOKENS = registers.Kind(
    TOKEN_SCOPE,
    TokenValue,
    apply=_apply,
    keeps=_keeps,
    sharing=Sharing(
        share=Share.PEOPLE,
        compared_as=Comparison("api_tokens", "API tokens"),
        mark="is_shared",
        admit=validate_remote_token,
    ),
)
