"""Who has asked for a job on objects. The job acts as that person, and only while they are in."""

from collections.abc import Mapping
from typing import Any, NotRequired, TypedDict

from replication.jobs import member_jobs
from rs3gw.common import clock
from rs3gw.people import current_login, sources
from rs3gw.people.members import NotForMember
from rs3gw.s3.member_access import Actor, current_actor

# An option of a job, beside `member_jobs.ACTOR`.
ASKER = "asker"
_PERMISSION = "storage.change_objectversion"


class Asker(TypedDict):
    """A person, the sources of their way in, and when it expires."""

    name: str
    address: str
    sources: list[str]
    ends_at_ms: NotRequired[int]


class AskerIsOut(NotForMember):
    default_message = (
        "The person who started it was blocked or removed, or may no longer do this; or the "
        "password or token that they used has ended."
    )


def job_options() -> dict[str, Any]:
    """Return the options that name who is asking now; none for a command on a node."""
    actor, request = current_actor(), current_login.http_request()
    if request is None or not getattr(request.user, "pk", None):
        return {}
    asker = Asker(name=actor.name, address=actor.address, sources=current_login.sources_now())
    if ends_at := current_login.ends_at():
        asker["ends_at_ms"] = clock.to_ms(ends_at)
    if actor.member_id:
        member = {"member_id": actor.member_id, "address": actor.address, "scheme": actor.scheme}
        return {ASKER: asker, member_jobs.ACTOR: member}
    return {ASKER: asker}


def actor_of(options: Mapping[str, Any]) -> Actor:
    """Return as whom a job acts. Stored before 0.3.0: no `ASKER`."""
    asker = options.get(ASKER, {})
    known = {"address": asker.get("address", ""), "name": asker.get("name", "")}
    return Actor(**known | options.get(member_jobs.ACTOR, {}))


def require_asker(options: Mapping[str, Any]) -> None:
    """Raise `AskerIsOut` if a job's person or token has ended. Policies are checked by `Actor`."""
    asker: Asker | None = options.get(ASKER)
    if asker is None:
        return
    has_expired = "ends_at_ms" in asker and asker["ends_at_ms"] <= clock.now_ms()
    permission = "" if member_jobs.ACTOR in options else _PERMISSION
    if has_expired or not sources.hold(asker["sources"], permission):
        raise AskerIsOut
