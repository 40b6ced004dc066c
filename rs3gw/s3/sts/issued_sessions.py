"""The list of sessions for administrators. Each node stores those that it issued.

No request depends on this list: a session that is missing here works, and can be ended.
"""

import logging
from dataclasses import asdict, dataclass, replace
from datetime import datetime
from typing import Any, TypedDict

from django.db import DatabaseError
from django.db.models import Q

from cluster import selectors as cluster
from cluster.peer.serving import Caller, serve
from cluster.rpc import Endpoint, call_many, json_of, query_of
from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import log_format
from rs3gw.s3.accounts import sessions
from rs3gw.s3.accounts.sessions import Session
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.models import S3Session
from rs3gw.storage import commit

logger = logging.getLogger(__name__)
STORED_MAX = 100_000
SHOWN_MAX = 200


class SessionQuery(TypedDict, total=False):
    find: str


class SessionRows(TypedDict):
    rows: list[dict[str, Any]]


#: Answers up to 201 `rows`: the newest sessions that this node issued and that match `find`,
#: without secrets.
SESSIONS = Endpoint(
    "GET",
    "/_cluster/sessions",
    request=query_of(SessionQuery),
    answer=json_of(SessionRows),
    timeout_seconds=3.0,
)


@dataclass(frozen=True, slots=True)
class ListedSession:
    """Temporary credentials that have not expired, without their secrets."""

    access_key_id: str
    user: str
    display_name: str
    source_key_id: str
    role: str
    name: str
    created_at: datetime
    expires_at: datetime
    is_ended: bool


@dataclass(frozen=True, slots=True)
class SessionList:
    """The newest sessions of the region, except those that unreachable nodes issued."""

    sessions: list[ListedSession]
    has_more: bool
    unreachable_nodes: list[str]


def record_session(session: Session) -> None:
    fields = {"access_key": session.access_key_id, "user": session.user_id, "role": session.role}
    logger.info("issued temporary credentials", extra=log_format.fields(**fields))
    names = session.claims.get("jwt:preferred_username") or session.claims.get("jwt:email") or [""]

    def store() -> None:
        row = S3Session.objects.create(
            access_key_id=session.access_key_id,
            user_id=session.user_id,
            display_name="".join(filter(str.isprintable, names[0][:128])),
            expires_at=clock.from_ms(session.expires_at_ms),
            content=asdict(replace(session, seed="", claims={}, limits=())),
        )
        is_old = Q(expires_at__lte=clock.utcnow()) | Q(pk__lte=row.pk - STORED_MAX)
        S3Session.objects.filter(is_old).delete()

    try:
        commit.run(store)
    except DatabaseError, Rs3gwError:
        # Clients must be able to read and delete while the disk is full.
        logger.warning("the session %s could not be added to the list", session.access_key_id)


def list_sessions(find: str = "") -> SessionList:
    """Collect the sessions of all nodes; `find` is a part of a user, or an access key id."""
    find = find.replace("\0", "").strip()[:255]
    peers = cluster.registered_peers()
    answers = call_many(peers, SESSIONS, SessionQuery(find=find)).answers
    rows = _local_sessions(find) + [row for answer in answers.values() for row in answer["rows"]]
    rows.sort(key=lambda row: -row["content"]["created_at_ms"])
    down = [peer.node_id for peer in peers if peer.node_id not in answers]
    return SessionList(
        [_to_listed_session(row) for row in rows[:SHOWN_MAX]], len(rows) > SHOWN_MAX, down
    )


def _local_sessions(find: str) -> list[Any]:
    matches = Q(user_id__icontains=find) | Q(display_name__icontains=find) | Q(access_key_id=find)
    rows = S3Session.objects.filter(matches, expires_at__gt=clock.utcnow()).order_by("-pk")
    return list(rows.values("display_name", "content")[: SHOWN_MAX + 1])


@serve(SESSIONS)
def serve_sessions(_: Caller, query: SessionQuery) -> SessionRows:
    return {"rows": _local_sessions(query.get("find", ""))}


def _to_listed_session(row: dict[str, Any]) -> ListedSession:
    session, is_ended = Session(**row["content"]), False
    try:
        sessions.validate_session(session)
    except S3Error as error:
        is_ended = error.code != "ServiceUnavailable"
    return ListedSession(
        access_key_id=session.access_key_id,
        user=session.user_id,
        display_name=row["display_name"],
        source_key_id=session.source_key_id,
        role=session.role,
        name=session.name,
        created_at=clock.from_ms(session.created_at_ms),
        expires_at=clock.from_ms(session.expires_at_ms),
        is_ended=is_ended,
    )
