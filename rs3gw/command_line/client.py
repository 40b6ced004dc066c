"""HTTP client for the REST API of another node, with the standard library, which loads fastest."""

import json
import re
import ssl
from collections.abc import Mapping
from http.client import HTTPException, HTTPMessage
from typing import IO, Any, Protocol
from urllib.error import HTTPError, URLError
from urllib.parse import urlencode, urlsplit
from urllib.request import HTTPRedirectHandler, HTTPSHandler, Request, build_opener

from rs3gw.common import clock, pasted_text, trusted_authorities
from rs3gw.common.connection_errors import failure_reason
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.typed_addresses import address_problem

RESPONSE_BYTES_MAX = 2**28
CHUNK_BYTES = 2**16
ACCEPT = "application/json, */*;q=0.5"
HINT = "Is this the address of the node's S3 port?"
NO_SUCH_PATH = "NotFound"
NO_SUCH_NODE = "NoSuchNode"


class RemoteError(Rs3gwError):
    """The node does not answer, or refuses the request."""

    def __init__(self, message: str, *, code: str = "", status: int = 0) -> None:
        super().__init__(message)
        self.code = code
        self.status = status


class Api(Protocol):
    """The REST API of a node: over HTTP, or in this process."""

    url: str

    def send(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: Any = None,
        allows_bytes: bool = False,
    ) -> Any: ...


class LocalNode(Api, Protocol):
    """The node of this machine, whose work a command can also do itself."""

    def work(self, name: str, *job_id: int) -> None: ...


class _NoRedirects(HTTPRedirectHandler):
    """Sends the token to no other address than the given one."""

    def redirect_request(
        self, req: Request, fp: IO[bytes], code: int, msg: str, headers: HTTPMessage, newurl: str
    ) -> None:
        fp.close()
        raise RemoteError(f"The node redirects to {newurl}. If that is right, use that URL.")


class Client:
    """A client with an address and a token; "" for none."""

    def __init__(self, url: str, *, token: str, ca_file: str, timeout_seconds: float) -> None:
        # People copy the address from their browser.
        url = re.sub(r"(?<=[^/])/admin(/.*)?$", "", pasted_text.unwrap(url))
        token = pasted_text.unwrap(pasted_text.secret(token))
        if problem := address_problem(url):
            raise RemoteError(problem)
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.username:
            raise RemoteError(
                f"{url!r} is not the address of a node. Use one like https://node:9000"
            )
        if not token.isascii() or not token.isprintable() or " " in token:
            raise RemoteError("This is not a token. Get one with `rs3gw login`.")
        self.url = url.rstrip("/")
        self._token = token
        self._timeout_seconds = timeout_seconds
        # A handler that is added later would come after the default one, and never be called.
        secure = [HTTPSHandler(context=_tls_context(ca_file))] if parts.scheme == "https" else []
        self._opener = build_opener(_NoRedirects, *secure)

    def send(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, Any] | None = None,
        body: Any = None,
        allows_bytes: bool = False,
    ) -> Any:
        """Send a request; return the JSON value of its response, or None if it is empty.

        `path` must be quoted. A `body` of bytes is sent unchanged. With `allows_bytes`, a response
        that is not JSON is returned as bytes.
        """
        separator = "&" if "?" in path else "?"
        target = f"{self.url}{path}" + (f"{separator}{urlencode(query)}" if query else "")
        headers = {"Accept": ACCEPT, "User-Agent": "rs3gw"}
        if self._token:
            headers["Authorization"] = f"Token {self._token}"
        data = None
        if body is not None:
            data, headers["Content-Type"] = encode_body(body)
        # S310: the constructor lets only http and https pass.
        request = Request(target, data, headers, method=method)  # noqa: S310
        try:
            text, is_json = self._read(request)
        except HTTPError as error:
            with error:
                raise error_from_response(error.code, error.read(CHUNK_BYTES)) from None
        except TimeoutError:
            raise RemoteError(
                f"{self.url} did not answer within {self._timeout_seconds:g} seconds. "
                "Use --timeout to wait longer."
            ) from None
        except (URLError, HTTPException, OSError) as error:
            raise RemoteError(f"{self.url} cannot be reached: {failure_reason(error)}.") from None
        if not text or (allows_bytes and not is_json):
            return text or None
        try:
            return json.loads(text)
        except ValueError:
            raise RemoteError(f"{self.url} does not answer like an rs3gw node. {HINT}") from None

    def _read(self, request: Request) -> tuple[bytes, bool]:
        deadline = clock.monotonic() + self._timeout_seconds
        with self._opener.open(request, timeout=self._timeout_seconds) as response:
            text = bytearray()
            while chunk := response.read1(CHUNK_BYTES):
                text += chunk
                if clock.monotonic() > deadline:
                    raise TimeoutError
                if len(text) > RESPONSE_BYTES_MAX:
                    raise RemoteError("The answer is too large. Request fewer items.")
            is_json = "json" in response.headers.get("Content-Type", "")
        return bytes(text), is_json


def encode_body(body: Any) -> tuple[bytes, str]:
    """Return the bytes of a request, and their content type."""
    if isinstance(body, bytes):
        return body, "application/octet-stream"
    return json.dumps(body).encode(), "application/json"


def _tls_context(ca_file: str) -> ssl.SSLContext:
    if not ca_file:
        return trusted_authorities.client_ssl_context()
    try:
        return trusted_authorities.add_extra_cas(ssl.create_default_context(cafile=ca_file))
    except OSError as error:
        raise RemoteError(f"The CA file {ca_file} cannot be used: {error}") from None


def error_from_response(status: int, text: bytes) -> RemoteError:
    try:
        problem = json.loads(text)
        lines = [problem["message"], *_field_errors(problem.get("fields") or {})]
    except ValueError, KeyError, TypeError:
        return RemoteError(
            f"The server answered with status {status}, but not like an rs3gw node. {HINT}"
        )
    if problem.get("code") == NO_SUCH_PATH:
        lines.append("If the names are right, the node's release lacks this request: upgrade it.")
    return RemoteError("\n  ".join(lines), code=str(problem.get("code")), status=status)


def _field_errors(fields: Any, path: str = "") -> list[str]:
    match fields:
        case Mapping():
            inner = [_field_errors(value, f"{path}{name}: ") for name, value in fields.items()]
        case list():
            inner = [_field_errors(value, path) for value in fields]
        case _:
            return [f"{path}{fields}"]
    return [reason for reasons in inner for reason in reasons]
