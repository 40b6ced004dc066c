"""Sends a person's request to one member or to all, and says why a member has not answered."""

import json
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode

from django.contrib import messages
from django.http import HttpRequest, HttpResponse, RawPostDataException
from django.middleware.csrf import get_token
from django.utils.html import format_html

from cluster import selectors
from cluster.core.node import Liveness, NodeInfo
from cluster.errors import PeerError, PeerRefused
from cluster.relay.envelopes import (
    RELAY,
    Notice,
    RelayedRequest,
    RequestEnvelope,
    ResponseEnvelope,
)
from cluster.rpc import call_many, recent_failures, start_calls
from cluster.rpc.membership_endpoints import PING
from rs3gw.audit import command_recording
from rs3gw.audit.middleware import READS, leave_entry_to_owner
from rs3gw.common import database
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.releases import OLDEST_NEIGHBOUR, Level, fallback_for
from rs3gw.common.web import node_urls
from rs3gw.people import relayed_logins
from rs3gw.people.relayed_logins import RelayedLogin

NODE_PARAMETER, ALL_NODES = "node", "all"
# How long a list of the region waits for its slowest node, which may first have to load the admin.
LIST_SECONDS = 5.0
# How long a node that was silent a moment ago gets to show that it is back.
SILENT_NODE_SECONDS = 1.0
SILENCE_COUNTS_SECONDS = 30.0
# How long a request to one node may take. Scripts of the admin give up after 30 seconds.
WORK_SECONDS = 24.0
FORM_TYPE = "application/x-www-form-urlencoded"
NOTHING_CHANGED = "Nothing was changed."
_PASSED_HEADERS = ("Accept", "Content-Type", "Referer", "HX-Request")


class NoSuchNode(Rs3gwError):
    code = "NoSuchNode"
    default_message = "This region has no node of that name. The page Nodes lists all."


class NodeUnavailable(Rs3gwError):
    """The node that a request names has not answered it. No other node has acted in its place."""

    code = "ServiceUnavailable"
    retryable = True


class FilesNotRelayed(Rs3gwError):
    code = "InvalidRequest"
    default_message = "An address that names a node takes no files. Open the page from the menu."


@dataclass(frozen=True, slots=True)
class NodeAnswer:
    """What one member has answered; without an answer, `unknown` says why in a sentence."""

    node_id: str
    body: bytes = b""
    unknown: str = ""

    def json(self) -> Any:
        """Return the parsed body; None if the node's answer is unknown."""
        return None if self.unknown else json.loads(self.body)


def is_relayed(request: HttpRequest) -> bool:
    """Return whether a request names this node, and so asks for nothing of other nodes."""
    return isinstance(request, RelayedRequest)


def forward(request: HttpRequest, node_id: str) -> HttpResponse:
    """Return the response of one member, which may be this node, to a request.

    Raises:
        NoSuchNode, NodeUnavailable: The node is no member, or has not answered.
    """
    node = selectors.member(node_id)
    if node is None:
        raise NoSuchNode
    envelope = _copy_of(request)
    # A page shows the messages that wait, but the live parts of a page do not.
    if envelope.csrf_token and request.method == "GET" and "live" not in request.GET:
        waiting = messages.get_messages(request)
        envelope = replace(envelope, notices=[Notice.from_message(one) for one in waiting])
    reply = _exchange({node_id: envelope}, [node], WORK_SECONDS)[node_id]
    for notice in envelope.notices if isinstance(reply, str) else reply.notices:
        messages.add_message(request, notice.level, notice.content)
    if isinstance(reply, str):
        raise NodeUnavailable(reply)
    leave_entry_to_owner(request)
    return HttpResponse(reply.body, status=reply.status, headers=reply.headers)


def ask_all(
    request: HttpRequest, path: str, query: Mapping[str, Any] | None = None
) -> list[NodeAnswer]:
    """Return each member's answer to a GET of a REST or admin path, in the order of their names.

    The members are asked at once, as the person of `request`, and for at most `LIST_SECONDS`.
    """
    nodes = selectors.members()
    common = _new_envelope(request, "GET", path, headers={"Accept": "application/json"})
    envelopes = {
        node.node_id: replace(common, query=_query_for(node.node_id, query or {})) for node in nodes
    }
    replies = _exchange(envelopes, nodes, LIST_SECONDS)
    return [_as_answer(node.node_id, replies[node.node_id]) for node in nodes]


def post_to_all(
    request: HttpRequest, path: str, forms: Mapping[str, Mapping[str, Any]] | None = None
) -> None:
    """Post a form to an admin path at several members, and show each one's messages by its name.

    Args:
        path: It may have a query.
        forms: The fields for each node. By default every member gets those of `request`.
    """
    if forms is None:
        forms = {node.node_id: dict(request.POST.lists()) for node in selectors.members()}
    path, _, query = path.partition("?")
    common = _new_envelope(request, "POST", path, query=query, headers={"Content-Type": FORM_TYPE})
    envelopes = {
        node_id: replace(common, body=urlencode(fields, doseq=True).encode())
        for node_id, fields in forms.items()
    }
    nodes = [node for node in selectors.members() if node.node_id in forms]
    replies = _exchange(envelopes, nodes, WORK_SECONDS)
    for node_id in sorted(forms):
        reply = replies.get(node_id, f"{node_id} is no member of this region. {NOTHING_CHANGED}")
        if isinstance(reply, str) or reply.status >= HTTPStatus.BAD_REQUEST:
            show_problem(request, _as_answer(node_id, reply).unknown)
            continue
        for notice in reply.notices:
            named = format_html("On {}: {}", node_id, notice.content)
            messages.add_message(request, notice.level, named)
    if all(isinstance(reply, ResponseEnvelope) for reply in replies.values()):
        leave_entry_to_owner(request)


def show_problem(request: HttpRequest, sentence: str) -> None:
    """Show a sentence that begins with a node's name, which the admin would capitalise."""
    messages.error(request, f"The node {sentence}")


def _new_envelope(request: HttpRequest, method: str, path: str, **fields: Any) -> RequestEnvelope:
    """Return a request of the person of `request`, which names no node yet."""
    is_page = path.startswith(node_urls.ADMIN)
    return RequestEnvelope(
        node_id="",
        login=_login_of(request),
        method=method,
        path=path,
        host=request.get_host(),
        is_secure=request.is_secure(),
        client_address=request.META.get("REMOTE_ADDR", ""),
        csrf_token=get_token(request) if is_page else "",
        **fields,
    )


def _login_of(request: HttpRequest) -> RelayedLogin:
    if isinstance(request, RelayedRequest):
        return request.envelope.login
    if command_recording.is_command(request.user):
        return RelayedLogin(name=command_recording.author(), is_command=True)
    return relayed_logins.describe(request)


def _copy_of(request: HttpRequest) -> RequestEnvelope:
    headers = {name: request.headers[name] for name in _PASSED_HEADERS if name in request.headers}
    try:
        body = request.body
    except RawPostDataException:
        # The check of the CSRF token has parsed a multipart form.
        if request.FILES:
            raise FilesNotRelayed from None
        body, headers["Content-Type"] = request.POST.urlencode().encode(), FORM_TYPE
    query = request.META.get("QUERY_STRING", "")
    method = request.method or ""
    return _new_envelope(request, method, request.path, query=query, headers=headers, body=body)


def _query_for(node_id: str, query: Mapping[str, Any]) -> str:
    """Encode a query for one node, with the node's name in place of `node=all`.

    The links to further pages of the answer then name that node.
    """
    named = {NODE_PARAMETER: node_id} if NODE_PARAMETER in query else {}
    return urlencode({**query, **named}, doseq=True)


def _addressed(envelope: RequestEnvelope, node_id: str) -> RequestEnvelope:
    is_page = envelope.path.startswith(node_urls.ADMIN)
    path = node_urls.at_node(envelope.path, node_id) if is_page else envelope.path
    return replace(envelope, node_id=node_id, path=path)


def _exchange(
    envelopes: Mapping[str, RequestEnvelope], nodes: Sequence[NodeInfo], seconds: float
) -> dict[str, ResponseEnvelope | str]:
    """Send each node its request; return its response, or a sentence on why there is none."""
    # Imported here because an idle node does not load the admin.
    from cluster.relay import answering

    is_change = any(envelope.method not in READS for envelope in envelopes.values())
    peers = [node for node in nodes if not node.is_self]
    unasked = _older_nodes(peers)
    # A frozen node would carry out a change whenever it wakes, long after the person has given up.
    doubted = [
        node for node in peers if node.node_id not in unasked and (is_change or _was_silent(node))
    ]
    unasked |= _silent_nodes(doubted)
    requests = {node: _addressed(envelopes[node], node) for node in envelopes}
    pending = start_calls(
        RELAY,
        [(node, requests[node.node_id]) for node in peers if node.node_id not in unasked],
        timeout_seconds=seconds,
    )
    answers = {
        node.node_id: answering.answer(requests[node.node_id]) for node in nodes if node.is_self
    }
    database.release_connections()
    replies = pending.wait()

    unchanged = f" {NOTHING_CHANGED}" if is_change else ""
    results: dict[str, ResponseEnvelope | str] = {
        node_id: reason + unchanged for node_id, reason in unasked.items()
    }
    for node_id, error in replies.errors.items():
        results[node_id] = _why_no_answer(node_id, error)
        if is_change:
            results[node_id] = f"{results[node_id]} Check whether the change took effect there."
    for node_id, reply in (answers | replies.answers).items():
        results[node_id] = f"{node_id} {reply.refusal}.{unchanged}" if reply.refusal else reply
    return results


@fallback_for(Level.V0_5_0)
def _older_nodes(peers: Iterable[NodeInfo]) -> dict[str, str]:
    """Return, for each node whose release has no relay, a sentence that says so."""
    return {
        node.node_id: (
            f"{node.node_id} runs {node.version or OLDEST_NEIGHBOUR.release}, and answers this "
            "only at its own address until it is upgraded."
        )
        for node in peers
        if node.level < Level.V0_6_0
    }


def _was_silent(node: NodeInfo) -> bool:
    return node.liveness != Liveness.ALIVE or recent_failures.is_failing(
        node.node_id, within_seconds=SILENCE_COUNTS_SECONDS
    )


def _silent_nodes(nodes: Sequence[NodeInfo]) -> dict[str, str]:
    """Ping nodes; return a sentence for each one that does not answer."""
    seconds = SILENT_NODE_SECONDS if all(map(_was_silent, nodes)) else LIST_SECONDS
    errors = call_many(nodes, PING, None, timeout_seconds=seconds).errors if nodes else {}
    return {node_id: _why_no_answer(node_id, error) for node_id, error in errors.items()}


def _why_no_answer(node_id: str, error: PeerError) -> str:
    if isinstance(error, PeerRefused):
        return f"{node_id} refuses this node's request. {error.message}"
    return f"{node_id} does not answer."


def _as_answer(node_id: str, reply: ResponseEnvelope | str) -> NodeAnswer:
    if isinstance(reply, str):
        return NodeAnswer(node_id, unknown=reply)
    if reply.status == HTTPStatus.OK:
        return NodeAnswer(node_id, reply.body)
    reason = f"{HTTPStatus(reply.status).phrase}."
    with suppress(ValueError, LookupError, TypeError):
        reason = json.loads(reply.body)["message"]
    return NodeAnswer(node_id, unknown=f"{node_id} answers with status {reply.status}: {reason}")
