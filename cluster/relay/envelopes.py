"""A request to the admin or the REST API, and its response, as they travel between two members."""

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
        # `str` would return a `SafeString` as it is, and the codec takes no subclass of `str`.
        text = "".join(str(message.message))
        return cls(message.level, text, isinstance(message.message, SafeData))

    @property
    def content(self) -> str:
        """The text, marked as safe if the page that made the message had escaped it."""
        return SafeString(self.text) if self.is_html else self.text


@dataclass(frozen=True, slots=True, kw_only=True)
class RequestEnvelope:
    """A relayed request. The node that sends it has checked the login and the CSRF token.

    Attributes:
        node_id: The only node that may answer.
        host: With `is_secure`, the address that the client has used, for links in the response.
        client_address: For the audit log.
        csrf_token: For the forms of the page that answers.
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
    """The response to a relayed request.

    If the node has not admitted the request, `refusal` says why, in words that follow the node's
    name.
    """

    status: int
    headers: dict[str, str] = field(default_factory=dict)
    body: bytes = b""
    notices: list[Notice] = field(default_factory=list)
    refusal: str = ""


class RelayedRequest(WSGIRequest):
    """The request that the views of the addressed node get."""

    # The node that the browser has reached has checked the token.
    csrf_processing_done = True
    envelope: RequestEnvelope
    relayed_token: ApiToken | None = None

    def get_host(self) -> str:
        return self.envelope.host

    @property
    def scheme(self) -> str:
        return "https" if self.envelope.is_secure else "http"


#: Carries out a request to the admin or the REST API for the person that `login` names, and answers
#: its `status`, `headers` and `body`. Only the node `node_id` does so.
RELAY = Endpoint(
    "POST",
    "/_cluster/relay",
    request=JSON_OBJECT.converted(partial(json_codec.decode, RequestEnvelope), json_codec.encode),
    answer=JSON_OBJECT.converted(partial(json_codec.decode, ResponseEnvelope), json_codec.encode),
    is_idempotent=False,
)
