"""Sends the same S3 request, byte for byte, to MinIO or to the node in this process.

boto3 is not used because it cannot send a header that is not UTF-8, hides the headers that it does
not know, and takes longer for a request than either server.
"""

import hashlib
import hmac
import http.client
import io
from contextlib import closing
from dataclasses import dataclass, field
from datetime import UTC, datetime
from urllib.parse import quote
from xml.etree import ElementTree

from django.test import RequestFactory

from rs3gw.s3.views import endpoint
from tests.faults.crash.client import SECRET_KEY

# This user may do everything. It is not root, because some seeds turn root off.
OPERATOR = "operator"
ANONYMOUS = ""


@dataclass(frozen=True)
class Request:
    """An S3 request. Each character of a header's value stands for one byte, as in WSGI."""

    method: str
    bucket: str = ""
    key: str = ""
    query: dict = field(default_factory=dict)
    headers: dict = field(default_factory=dict)
    body: bytes = b""
    user: str = OPERATOR

    @property
    def path(self):
        return quote(f"/{self.bucket}/{self.key}" if self.key else f"/{self.bucket}")

    @property
    def query_text(self):
        pairs = sorted(self.query.items())
        return "&".join(f"{name}={quote(str(value), safe='')}" for name, value in pairs)

    def __str__(self):
        words = [self.method, f"{self.path}?{self.query_text}".removesuffix("?")]
        words += [ascii(self.headers)] if self.headers else []
        if self.body:
            is_text = self.body.startswith((b"<", b"{")) and self.body.isascii()
            words.append(self.body.decode() if is_text else f"with {len(self.body)} bytes")
        words += [f"as {self.user or 'anonymous'}"] if self.user != OPERATOR else []
        return " ".join(words)


@dataclass(frozen=True)
class Response:
    status: int
    headers: dict
    body: bytes

    @property
    def is_ok(self):
        return self.status < 300

    @property
    def error_code(self):
        return self.xml().findtext("Code") if self.body and not self.is_ok else ""

    def xml(self):
        """Return the root element of the body, with the namespaces removed from all tags."""
        root = ElementTree.fromstring(self.body)
        for element in root.iter():
            element.tag = element.tag.rpartition("}")[2]
        return root


def send_to_minio(minio, request):
    """Use a new connection each time: MinIO closes it after some errors without saying so."""
    headers = _signed_headers(request, f"127.0.0.1:{minio.port}")
    with closing(http.client.HTTPConnection("127.0.0.1", minio.port, timeout=120)) as connection:
        target = f"{request.path}?{request.query_text}"
        try:
            connection.request(request.method, target, request.body, headers)
        except BrokenPipeError, ConnectionResetError:
            return Response(400, {}, b"<Error><Code>RefusedBeforeTheBody</Code></Error>")
        response = connection.getresponse()
        found = {name.lower(): value for name, value in response.getheaders()}
        try:
            return Response(response.status, found, response.read())
        except http.client.IncompleteRead:
            return Response(500, {}, b"<Error><Code>IncompleteBody</Code></Error>")


def send_to_node(request):
    target, headers = f"{request.path}?{request.query_text}", _signed_headers(request, "node.test")
    environment = {"RAW_URI": target, "wsgi.input": io.BytesIO(request.body), "CONTENT_TYPE": ""}
    response = endpoint(
        RequestFactory().generic(
            request.method,
            target,
            data=request.body,
            content_type="",
            headers=headers,
            **environment,
        )
    )
    try:
        body = b"".join(response.streaming_content) if response.streaming else response.content
    except Exception as error:
        # A server would break the connection here, so the client knows that the read has failed.
        return Response(503, {}, f"<Error><Code>{type(error).__name__}</Code></Error>".encode())
    found = {name.lower(): value for name, value in response.items()}
    return Response(response.status_code, found, b"" if request.method == "HEAD" else body)


def _signed_headers(request, host):
    """Return the request's headers with those of signature version 4."""
    headers = {"host": host, **request.headers}
    if request.user == ANONYMOUS:
        return headers
    moment = datetime.now(UTC).strftime("%Y%m%dT%H%M%SZ")
    payload = hashlib.sha256(request.body).hexdigest()
    headers |= {"x-amz-date": moment, "x-amz-content-sha256": payload}
    names = sorted(name for name in headers if name == "host" or name.startswith("x-amz-"))
    lines = [request.method, request.path, request.query_text]
    lines += [f"{name}:{' '.join(filter(None, headers[name].split(' ')))}" for name in names]
    lines += ["", ";".join(names), payload]
    digest = hashlib.sha256("\n".join(lines).encode("latin-1")).hexdigest()
    scope, signature = f"{moment[:8]}/us-east-1/s3/aws4_request", f"AWS4{SECRET_KEY}".encode()
    for text in (*scope.split("/"), f"AWS4-HMAC-SHA256\n{moment}\n{scope}\n{digest}"):
        signature = hmac.digest(signature, text.encode(), "sha256")
    headers["authorization"] = (
        f"AWS4-HMAC-SHA256 Credential={request.user}/{scope}, "
        f"SignedHeaders={';'.join(names)}, Signature={signature.hex()}"
    )
    return headers
