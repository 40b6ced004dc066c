"""Defines the messages in which an HTTP request and its response travel between two nodes.

Some requests to the web admin or the REST API are about one particular node, the *owning node*: for
example, a request for that node's disks. Such a request may arrive at any other node of the
cluster, which then acts as the *relaying node*:

1. The relaying node checks the login, and sends the request as a `RequestEnvelope` to the owning
   node's endpoint `RELAY` (see `cluster.relay.sending`).
2. The owning node builds a `RelayedRequest` from the envelope, runs the Django view, and returns a
   `ResponseEnvelope` (see `cluster.relay.answering`).
"""

from dataclasses import dataclass, field
from functools import partial
from typing import Any, Self

from django.core.handlers.wsgi import WSGIRequest
from django.utils.safestring import SafeData, SafeString

from cluster.rpc import JSON_OBJECT, Endpoint
from rs3gw.common import json_codec
from rs3gw.people.models import ApiToken
from rs3gw.people.relayed_logins import RelayedLogin


@dataclass(frozen=True, slots=True)
class Notice:
    """A message of Django's message framework that no page has shown yet."""

    level: int
    text: str
    is_html: bool = False

    @classmethod
    def from_message(cls, message: Any) -> Self:
        """Convert a Django message, and remember whether its text is safe HTML."""
        # The JSON codec accepts only plain strings. Calling `str()` on a `SafeString` returns that
        # same `SafeString`, so the `join` is needed to get a plain string.
        text = "".join(str(message.message))
        return cls(message.level, text, is_html=isinstance(message.message, SafeData))

    @property
    def content(self) -> str:
        """The text, marked as safe if the page that made the message had escaped it."""
        return SafeString(self.text) if self.is_html else self.text


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestEnvelope:
    """A relayed HTTP request. The relaying node has checked the login and the CSRF token.

    Attributes:
        node_id: The owning node. Any other node that receives the envelope refuses it.
        login: Who has sent the request: a person, or an `rs3gw` command that was run on a node.
            The view runs with the rights of this sender.
        host: The host name that the client has used, for links in the response.
        is_secure: Whether the client has used HTTPS, for the same links.
        client_address: The client's IP address, for the audit log.
        csrf_token: The token to put into the forms of the returned page.
        notices: The messages that are waiting to be shown on the returned page.
    """

    node_id: str
    login: RelayedLogin
    method: str
    path: str
    query: str = ""
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    host: str
    is_secure: bool
    client_address: str
    csrf_token: str = ""
    notices: list[Notice] = field(default_factory=list)


@dataclass(frozen=True, slots=True, kw_only=True)
class ResponseEnvelope:
    """The HTTP response to a relayed request.

    Attributes:
        notices: The messages that the response has not shown. The relaying node keeps them for the
            person's next page.
        refusal: Why the owning node has not run the view; "" if the view has run. The text is shown
            after the node's name, so it reads like "does not know the login of alice".
    """

    status: int
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    notices: list[Notice] = field(default_factory=list)
    refusal: str = ""


class RelayedRequest(WSGIRequest):
    """The Django request that a view gets when its request was relayed from another node.

    Attributes:
        envelope: The message from which this request was built.
        relayed_token: The API token with which the client has logged in, and which limits what the
            request may do; None if the client has used no token.
    """

    # This flag makes Django skip its CSRF check, which the relaying node has already done.
    csrf_processing_done = True
    envelope: RequestEnvelope
    relayed_token: ApiToken | None = None

    def get_host(self) -> str:
        """Return the host name that the client has used at the relaying node."""
        return self.envelope.host

    @property
    def scheme(self) -> str:
        return "https" if self.envelope.is_secure else "http"


#: Carries out a request to the admin or the REST API for the person that `login` names, and answers
#: its `status`, `headers` and `body`. Only the node `node_id` does so.
RELAY = Endpoint(
    "POST",
    "/_cluster/relay",
    # Both messages travel as JSON objects. `converted` takes a decoder and an encoder for them.
    request=JSON_OBJECT.converted(partial(json_codec.decode, RequestEnvelope), json_codec.encode),
    answer=JSON_OBJECT.converted(partial(json_codec.decode, ResponseEnvelope), json_codec.encode),
    # A request that may have been carried out must not be sent again after a lost connection.
    is_idempotent=False,
)
