"""Relays a person's admin or REST request to one or all nodes of the region (the cluster).

Data such as disks and the audit log belong to one node, but behind a load balancer any node may
receive the request. The receiving node checks the login, and packs the request and the person's
identity into an RPC message, the "envelope". On the owning node, `cluster.relay.answering` runs the
view as that person, and returns the HTTP response in another envelope.

A "member" is any node of the region, and a "peer" is a member other than this node. A node's ID is
also its name. The entry points are:

- `forward` relays one request unchanged to one member, for example for the page of its disks.
- `ask_all` sends a GET to every member, so that the caller can show one list for the region.
- `post_to_all` sends a form to several members.

All three build envelopes, and pass them to `_exchange`, which gives one *reply* for each node:

- a `ResponseEnvelope` with the view's HTTP response, whatever its status is; or
- a `str` if there is no response. This is an error message that begins with the node's name, such
  as "node-2 does not answer."
"""

import json
from collections.abc import Mapping, Sequence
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
from cluster.errors import PeerError, PeerRefused, PeerTooOld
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
from rs3gw.common.web import node_urls
from rs3gw.people import relayed_logins
from rs3gw.people.relayed_logins import RelayedLogin

# The query parameter that names the node which is to answer, and its value for all nodes.
NODE_PARAMETER, ALL_NODES = "node", "all"
# The timeout, in seconds, of the GETs of `ask_all`, and the normal timeout of a ping. It allows
# for a node that first has to import the admin's modules.
LIST_SECONDS = 5.0
# The timeout, in seconds, of a ping to a node that was recently silent (has failed to answer). It
# is short, so that a dead node does not slow down every page.
SILENT_NODE_SECONDS = 1.0
# For this many seconds after a failed request, a node counts as recently silent.
SILENCE_COUNTS_SECONDS = 30.0
# How many seconds a forwarded request or a posted form may take. The admin's JavaScript gives up
# after 30 seconds, and the error message must arrive before that.
WORK_SECONDS = 24.0
FORM_TYPE = "application/x-www-form-urlencoded"
NOTHING_CHANGED = "Nothing was changed."
# The only request headers that are relayed. Cookies and credentials are not among them.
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
    """One member's answer to `ask_all`.

    Attributes:
        body: The body of the member's response, if its status was 200.
        unknown: The error message if there was no response with status 200; otherwise "".
    """

    node_id: str
    body: bytes = b""
    unknown: str = ""

    def json(self) -> Any:
        """Return the body parsed as JSON, or None if the member gave no answer."""
        return None if self.unknown else json.loads(self.body)


def is_relayed(request: HttpRequest) -> bool:
    """Return whether a request came through the relay. Such a request is for this node only."""
    return isinstance(request, RelayedRequest)


def forward(request: HttpRequest, node_id: str) -> HttpResponse:
    """Relay a request to one member, which may be this node, and return the member's response.

    The member renders the page, so the person's pending Django messages travel with a request for
    a page, each packed as a `Notice`. The messages that come back are kept for the next page.

    Raises:
        NoSuchNode: The region has no member of this name.
        NodeUnavailable: The member has not answered, or has refused the request. If only the
            answer is missing, a change may have been made. The error's message then says so.
        FilesNotRelayed: The request uploads files.
    """
    node = selectors.member(node_id)
    if node is None:
        raise NoSuchNode
    envelope = _envelope_from_request(request)
    # Only an envelope for an admin page has a CSRF token (see `_new_envelope`).
    is_admin_page = bool(envelope.csrf_token)
    # A GET with `?live` only refreshes a part of an open page, and shows no messages.
    if is_admin_page and request.method == "GET" and "live" not in request.GET:
        pending_notices = list(map(Notice.from_message, messages.get_messages(request)))
        envelope = replace(envelope, notices=pending_notices)
    reply = _exchange({node_id: envelope}, [node], WORK_SECONDS)[node_id]
    # Without a response, the pending messages were not shown, and are put back.
    notices = envelope.notices if isinstance(reply, str) else reply.notices
    for notice in notices:
        messages.add_message(request, notice.level, notice.content)
    if isinstance(reply, str):
        raise NodeUnavailable(reply)
    # The member has written the request to its audit log, so this node does not log it again.
    leave_entry_to_owner(request)
    return HttpResponse(reply.body, status=reply.status, headers=reply.headers)


def ask_all(
    request: HttpRequest, path: str, query: Mapping[str, Any] | None = None
) -> list[NodeAnswer]:
    """Send a GET for a REST or admin path to every member, and return the answers.

    The members are asked concurrently, as the person who sent `request`, and for at most
    `LIST_SECONDS`. The result has one element for each member, in the order of their names.
    """
    nodes = selectors.members()
    template = _new_envelope(request, "GET", path, headers={"Accept": "application/json"})
    envelopes = {
        node.node_id: replace(template, query=_query_for(node.node_id, query or {}))
        for node in nodes
    }
    replies = _exchange(envelopes, nodes, LIST_SECONDS)
    return [_as_answer(node.node_id, replies[node.node_id]) for node in nodes]


def post_to_all(
    request: HttpRequest, path: str, forms: Mapping[str, Mapping[str, Any]] | None = None
) -> None:
    """Post a form to an admin path on several members, and show the results as messages.

    Each member's messages are added to `request` with the member's name in front. A member that
    fails or does not answer gets an error message.

    Args:
        path: The admin path, which may have a query.
        forms: The form fields for each member, by node ID. By default every member gets the
            fields of `request`.
    """
    if forms is None:
        forms = {node.node_id: dict(request.POST.lists()) for node in selectors.members()}
    path, _, query = path.partition("?")
    template = _new_envelope(
        request, "POST", path, query=query, headers={"Content-Type": FORM_TYPE}
    )
    envelopes = {
        node_id: replace(template, body=urlencode(fields, doseq=True).encode())
        for node_id, fields in forms.items()
    }
    nodes = [node for node in selectors.members() if node.node_id in forms]
    replies = _exchange(envelopes, nodes, WORK_SECONDS)
    for node_id in sorted(forms):
        # `replies` lacks only the IDs in `forms` that name no member.
        reply = replies.get(node_id, f"{node_id} is no member of this region. {NOTHING_CHANGED}")
        if isinstance(reply, str) or reply.status >= HTTPStatus.BAD_REQUEST:
            # `unknown` has the error message for both kinds of failure.
            why_failed = _as_answer(node_id, reply).unknown
            show_problem(request, why_failed)
            continue
        for notice in reply.notices:
            text_with_node = format_html("On {}: {}", node_id, notice.content)
            messages.add_message(request, notice.level, text_with_node)
    # Each member that has responded has written its own entry in the audit log. If all have
    # responded, this node leaves the request out of its audit log.
    if all(isinstance(reply, ResponseEnvelope) for reply in replies.values()):
        leave_entry_to_owner(request)


def show_problem(request: HttpRequest, sentence: str) -> None:
    """Show the person an error message that begins with a node's name.

    The words "The node" are put in front, because the admin would capitalise the name.
    """
    messages.error(request, f"The node {sentence}")


def _new_envelope(request: HttpRequest, method: str, path: str, **fields: Any) -> RequestEnvelope:
    """Return an envelope with the login and client of `request`, not yet addressed to a node."""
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
    """Return the description of the person, or the local command, that has made a request."""
    if isinstance(request, RelayedRequest):
        return request.envelope.login
    if command_recording.is_command(request.user):
        return RelayedLogin(name=command_recording.author(), is_command=True)
    return relayed_logins.describe(request)


def _envelope_from_request(request: HttpRequest) -> RequestEnvelope:
    """Return an envelope with the method, path, query and body of a request.

    Raises:
        FilesNotRelayed: The request uploads files, and its raw body has been consumed.
    """
    headers = {name: request.headers[name] for name in _PASSED_HEADERS if name in request.headers}
    try:
        body = request.body
    except RawPostDataException:
        # Django's CSRF check has consumed the body by parsing it as a multipart form. The text
        # fields can be encoded again, but files cannot be relayed.
        if request.FILES:
            raise FilesNotRelayed from None
        body, headers["Content-Type"] = request.POST.urlencode().encode(), FORM_TYPE
    query = request.META.get("QUERY_STRING", "")
    method = request.method or ""
    return _new_envelope(request, method, request.path, query=query, headers=headers, body=body)


def _query_for(node_id: str, query: Mapping[str, Any]) -> str:
    """Encode a query for one node, with the node's name in place of `node=all`.

    The links to further pages of the answer then name that node. Any other value of `node` stays,
    because an admin page may have a filter of that name.
    """
    parameters = dict(query)
    # A value of the query is a text, or a list of texts of which the last counts.
    value = parameters.get(NODE_PARAMETER)
    if (value[-1] if isinstance(value, list) else value) == ALL_NODES:
        parameters[NODE_PARAMETER] = node_id
    return urlencode(parameters, doseq=True)


def _address_to(envelope: RequestEnvelope, node_id: str) -> RequestEnvelope:
    """Return a copy of an envelope that is addressed to one node.

    An admin path gets the node's name: `/admin/disks/` becomes `/admin/node/node-1/disks/`.
    """
    is_page = envelope.path.startswith(node_urls.ADMIN)
    path = node_urls.at_node(envelope.path, node_id) if is_page else envelope.path
    return replace(envelope, node_id=node_id, path=path)


def _exchange(
    envelopes: Mapping[str, RequestEnvelope], nodes: Sequence[NodeInfo], seconds: float
) -> dict[str, ResponseEnvelope | str]:
    """Send each node its envelope concurrently, and wait for the responses.

    Returns:
        For each node ID, the view's response, or an error message in these three cases:

        - The node was skipped, because its release has no relay or it has failed a ping.
        - The call has failed. The view may have run all the same.
        - The node has refused to run the view.
    """
    # Imported here because an idle node does not load the admin.
    from cluster.relay import answering

    is_change = any(envelope.method not in READS for envelope in envelopes.values())
    peers = [node for node in nodes if not node.is_self]

    # 1. Find the peers to skip. `skip_reasons` has an error message for each of them.
    # Before a change, ping every peer: a frozen node would carry the change out when it wakes, long
    # after the person has given up. Before a read, ping only the peers that were recently silent.
    to_ping = [node for node in peers if is_change or _was_recently_silent(node)]
    skip_reasons = _nodes_failing_ping(to_ping)

    # 2. Start the calls to the other peers. Meanwhile, answer this node's own envelope, if any.
    addressed = {node_id: _address_to(envelope, node_id) for node_id, envelope in envelopes.items()}
    running_calls = start_calls(
        RELAY,
        [(node, addressed[node.node_id]) for node in peers if node.node_id not in skip_reasons],
        timeout_seconds=seconds,
    )
    own_response_by_id = {
        node.node_id: answering.answer(addressed[node.node_id]) for node in nodes if node.is_self
    }
    # Give the database connection back to the pool, because the wait may be long.
    database.release_connections()
    call_outcomes = running_calls.wait()

    # 3. Collect the replies: of the skipped peers, of the failed calls, and of the other nodes.
    unchanged_note = f" {NOTHING_CHANGED}" if is_change else ""
    replies: dict[str, ResponseEnvelope | str] = {
        node_id: reason + unchanged_note for node_id, reason in skip_reasons.items()
    }
    for node_id, error in call_outcomes.errors.items():
        replies[node_id] = _failed_call_message(node_id, error)
        if is_change:
            replies[node_id] = f"{replies[node_id]} Check whether the change took effect there."
    for node_id, response in (*own_response_by_id.items(), *call_outcomes.answers.items()):
        if response.refusal:
            # The node has not run the view, because it is not the addressee, or does not know the
            # person with the same rights. `refusal` has the words that follow the node's name.
            replies[node_id] = f"{node_id} {response.refusal}.{unchanged_note}"
        else:
            replies[node_id] = response
    return replies


def _was_recently_silent(node: NodeInfo) -> bool:
    """Return whether a node is not known to be alive, or has recently failed a request."""
    return node.liveness != Liveness.ALIVE or recent_failures.is_failing(
        node.node_id, within_seconds=SILENCE_COUNTS_SECONDS
    )


def _nodes_failing_ping(nodes: Sequence[NodeInfo]) -> dict[str, str]:
    """Ping nodes, and return an error message for each node that fails, by node ID."""
    # All pings share one timeout, so the short one applies only if every node has been silent.
    seconds = SILENT_NODE_SECONDS if all(map(_was_recently_silent, nodes)) else LIST_SECONDS
    errors = call_many(nodes, PING, None, timeout_seconds=seconds).errors if nodes else {}
    return {node_id: _failed_call_message(node_id, error) for node_id, error in errors.items()}


def _failed_call_message(node_id: str, error: PeerError) -> str:
    """Return the error message that tells a person why a call to a node has failed."""
    if isinstance(error, PeerTooOld):
        return error.message
    if isinstance(error, PeerRefused):
        return f"{node_id} refuses this node's request. {error.message}"
    return f"{node_id} does not answer."


def _as_answer(node_id: str, reply: ResponseEnvelope | str) -> NodeAnswer:
    """Convert a node's reply into a `NodeAnswer`. Any status but 200 becomes an error message."""
    if isinstance(reply, str):
        return NodeAnswer(node_id, unknown=reply)
    if reply.status == HTTPStatus.OK:
        return NodeAnswer(node_id, reply.body)
    reason = f"{HTTPStatus(reply.status).phrase}."
    # An error of the REST API is JSON with a message, which says more than the status does.
    with suppress(ValueError, LookupError, TypeError):
        reason = json.loads(reply.body)["message"]
    return NodeAnswer(node_id, unknown=f"{node_id} answers with status {reply.status}: {reason}")
