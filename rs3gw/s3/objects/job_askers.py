"""Who has asked for a job on objects. The job acts as that person, and only while they are in."""

from collections.abc import Mapping
from typing import Any, NotRequired, TypedDict

from django.contrib.auth.models import User
from django.db.models import Q

from replication.jobs import member_jobs
from rs3gw.common import clock, identity
from rs3gw.people import current_login
from rs3gw.people.members import NotForMember
from rs3gw.people.models import ApiToken
from rs3gw.s3.member_access import Actor, current_actor

# Beside `member_jobs.ACTOR`, in which nodes of 807d75d1 accept no further field.
ASKER = "asker"
TOKEN_DIGITS = 12
_PERMISSION = "storage.change_objectversion"


class Asker(TypedDict):
    """A person and their way in.

    Attributes:
        token: How the digest of the API token begins, if the person used one.
        only_at: The only node that knows this member of staff.
    """

    name: str
    address: str
    token: NotRequired[str]
    only_at: NotRequired[str]


class AskerIsOut(NotForMember):
    default_message = (
        "The person who started it, or their token, was blocked or removed, or may no longer do "
        "this."
    )


def job_options() -> dict[str, Any]:
    """Return the options that name who is asking now; none for a command on a node."""
    actor, request = current_actor(), current_login.http_request()
    if request is None or not getattr(request.user, "pk", None):
        return {}
    asker = Asker(name=actor.name, address=actor.address)
    if isinstance(token := getattr(request, "auth", None), ApiToken):
        asker["token"] = token.digest[:TOKEN_DIGITS]
    if actor.member_id:
        member = {"member_id": actor.member_id, "address": actor.address, "scheme": actor.scheme}
        return {ASKER: asker, member_jobs.ACTOR: member}
    if not getattr(getattr(request.user, "person", None), "shared_name", ""):
        asker["only_at"] = identity.load().node_id
    return {ASKER: asker}


def actor_of(options: Mapping[str, Any]) -> Actor:
    """Return as whom a job acts. Stored before 0.3.0: no `ASKER`."""
    asker = options.get(ASKER, {})
    known = {"address": asker.get("address", ""), "name": asker.get("name", "")}
    return Actor(**known | options.get(member_jobs.ACTOR, {}))


def require_asker(options: Mapping[str, Any]) -> None:
    """Raise `AskerIsOut` if a job's person or token has ended. Policies are checked by `Actor`."""
    asker: Asker | None = options.get(ASKER)
    node_id = identity.load().node_id
    if asker is None or asker.get("only_at", node_id) != node_id:
        return
    user = User.objects.filter(username=asker["name"], is_active=True).first()
    if user is None or not (member_jobs.ACTOR in options or user.has_perm(_PERMISSION)):
        raise AskerIsOut
    if "token" in asker:
        is_valid = Q(expires_at=None) | Q(expires_at__gt=clock.utcnow())
        if not user.api_tokens.filter(is_valid, digest__startswith=asker["token"]).exists():
            raise AskerIsOut
