"""Records which forms of the admin were sent, where every node of the region finds them.

A record is kept on two members, chosen by its name, so one of them may fail. It is a row of
Django's table of sessions, which expires with the login and is in no backup.
"""

import hashlib
import json
import logging
from dataclasses import asdict, dataclass, replace
from datetime import timedelta
from functools import partial

from django.conf import settings
from django.contrib.sessions.models import Session
from django.db import Error as DatabaseError
from django.db import transaction

from cluster import selectors
from cluster.core.node import Liveness, NodeInfo
from cluster.errors import PeerError
from cluster.peer.serving import Caller, serve
from cluster.rpc import JSON_OBJECT, Endpoint, call, recent_failures
from rs3gw.common import clock, json_codec
from rs3gw.common.releases import Level

logger = logging.getLogger(__name__)

KEEPERS = 2
RECORDS_MAX = 2000
TIMEOUT_SECONDS = 3.0
SILENCE_COUNTS_SECONDS = 30.0
# The names of logins have only letters and digits.
_PREFIX = "form-"


@dataclass(frozen=True, slots=True, kw_only=True)
class FormRecord:
    """A form that is being carried out, or has been.

    Attributes:
        page: Names the page that has sent the form, in 12 characters.
        form: Names the login, the address and the fields, in 23 characters.
        attempt: Names the request that carries it out.
        result: The sealed response; "" while the form is being carried out.
        ends_with_next: Whether the next form from the same page ends this record.
        lifetime_seconds: 0 withdraws the attempt, so that the form can be sent again.
    """

    page: str
    form: str
    attempt: str
    result: str = ""
    ends_with_next: bool = False
    lifetime_seconds: int = settings.SESSION_COOKIE_AGE


_RECORD = JSON_OBJECT.converted(partial(json_codec.decode, FormRecord), asdict)
#: Stores that a `form` of the admin is being carried out, or its sealed `result`. Answers the
#: record of another `attempt` instead, if that came first.
RECORD_FORM = Endpoint(
    "POST",
    "/_cluster/forms",
    request=_RECORD,
    answer=_RECORD,
    timeout_seconds=TIMEOUT_SECONDS,
)


class Claim:
    """One request's attempt to be the one that carries out a form."""

    def __init__(self, record: FormRecord) -> None:
        self._record = record
        self._keepers: list[NodeInfo] = []

    def take(self) -> FormRecord | None:
        """Return the record of a request that came first, or None if this one may go on.

        It may also go on if no node can store the record: the admin must work with full disks.
        """
        self._keepers, stored, failed = [], 0, 0
        for node in _candidates(self._record.page):
            if stored == KEEPERS or (failed >= KEEPERS and not node.is_self):
                continue
            found = _send(node, self._record)
            if found is not None and found.attempt != self._record.attempt:
                self.withdraw()
                return found
            # A node that has not answered may have stored the record all the same.
            self._keepers.append(node)
            stored, failed = stored + (found is not None), failed + (found is None)
        return None

    def store(self, record: FormRecord) -> None:
        """Give a record to the nodes that have this claim."""
        for node in self._keepers:
            _send(node, record)

    def withdraw(self) -> None:
        self.store(replace(self._record, lifetime_seconds=0))


def _candidates(page: str) -> list[NodeInfo]:
    """Return the nodes that may keep a page's records, in the order in which all nodes try them."""
    too_old = selectors.nodes_below(Level.V0_7_0)
    peers = [
        node
        for node in selectors.peers()
        if node.liveness == Liveness.ALIVE
        and node.node_id not in too_old
        and not recent_failures.is_failing(node.node_id, within_seconds=SILENCE_COUNTS_SECONDS)
    ]
    return sorted(
        [selectors.self_info(), *peers],
        key=lambda node: hashlib.sha256(f"{page}/{node.node_id}".encode()).digest(),
    )


def _send(node: NodeInfo, record: FormRecord) -> FormRecord | None:
    try:
        return _store(record) if node.is_self else call(node, RECORD_FORM, record)
    except (PeerError, DatabaseError) as error:
        logger.info("%s cannot record a form: %s", node.node_id, error)
        return None


@serve(RECORD_FORM)
def handle_record(caller: Caller, record: FormRecord) -> FormRecord:
    return _store(record)


def _store(record: FormRecord) -> FormRecord:
    """Store a record unless another attempt has one; return the one that counts."""
    now, name = clock.utcnow(), f"{_PREFIX}{record.page}{record.form}"
    expires_at = now + timedelta(seconds=record.lifetime_seconds)
    values = {"session_data": json.dumps(asdict(record)), "expire_date": expires_at}
    # A request that waits asks again and again, and must not write each time.
    row = Session.objects.filter(pk=name, expire_date__gt=now).first()
    if row is None or _read(row).attempt == record.attempt:
        with transaction.atomic():
            Session.objects.filter(expire_date__lte=now).delete()
            row, _ = Session.objects.get_or_create(pk=name, defaults=values)
            if _read(row).attempt == record.attempt:
                if not record.lifetime_seconds:
                    row.delete()
                elif record.result:
                    Session.objects.filter(pk=name).update(**values)
                    _make_room(record.page, name)
                return record
    return _read(row)


def _make_room(page: str, newest: str) -> None:
    others = Session.objects.filter(pk__startswith=_PREFIX).exclude(pk=newest)
    ended = [
        row.pk for row in others.filter(pk__startswith=_PREFIX + page) if _read(row).ends_with_next
    ]
    surplus = others.order_by("-expire_date").values_list("pk", flat=True)[RECORDS_MAX - 1 :]
    Session.objects.filter(pk__in=[*ended, *surplus]).delete()


def _read(row: Session) -> FormRecord:
    return json_codec.decode(FormRecord, json.loads(row.session_data))
