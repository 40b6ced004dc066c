"""Requests to a node, by S3 and by REST."""

import http.client
import json
import re
import time
from base64 import b64encode
from contextlib import closing, suppress
from dataclasses import dataclass, field
from hashlib import md5
from urllib.parse import quote, urlencode

from tests.integration.s3.signing import Signed

PORT, CLUSTER_PORT, TIMEOUT_SECONDS = 9000, 9001, 70


@dataclass
class Reply:
    """`status` is 0 without a whole answer."""

    status: int
    body: bytes
    headers: dict[str, str] = field(default_factory=dict)
    was_retried: bool = False

    def __bool__(self):
        return 200 <= self.status < 300 and b"<Error>" not in self.body[:100]

    def __getitem__(self, name):
        assert self, f"refused: {self}"
        return json.loads(self.body)[name]

    def __str__(self):
        if self:
            return f"{self.status} with {len(self.body)} bytes"
        return f"{self.status} {self.text_of('Code')} {self.text_of('Message') or self.body[:600]}"

    def get(self, name, default=()):
        return self[name] if self else default

    def text_of(self, tag):
        found = re.search(f"<{tag}>(.*?)</{tag}>".encode(), self.body)
        return found[1].decode() if found else ""

    @property
    def is_refusal(self):
        return 400 <= self.status < 500


def send(host, method, target, body=b"", headers=(), port=PORT):
    try:
        with closing(http.client.HTTPConnection(host, port, TIMEOUT_SECONDS)) as connection:
            # A node may answer before it has read the body.
            with suppress(BrokenPipeError, ConnectionResetError):
                connection.request(method, target, body, dict(headers))
            response = connection.getresponse()
            fields = {name.lower(): value for name, value in response.getheaders()}
            return Reply(response.status, response.read(), fields)
    except (OSError, http.client.HTTPException) as error:
        return Reply(0, repr(error).encode())


def secret_of(key):
    return f"the-secret-of-{key}"


def send_s3(node, key, method, path, query, body, headers):
    """`key` is "" for no signature. The client has the node's time, even a wrong one."""
    if query and body:
        headers = {"content-md5": b64encode(md5(body).digest()).decode(), **headers}
    if key:
        now = time.gmtime(time.time() + node.hardware.clock_error_seconds)
        signed = Signed(path, method, headers, query, date=time.strftime("%Y%m%dT%H%M%SZ", now))
        signed.region, signed.access_key, signed.secret = node.site.region, key, secret_of(key)
        headers = signed.sign().headers
    target = f"{path}?{urlencode(query, quote_via=quote)}".removesuffix("?")
    return send(node.host, method, target, body, headers)


def send_rest(node, login, method, path, value):
    headers = {"Authorization": f"Basic {b64encode(login.encode()).decode()}"}
    is_raw = isinstance(value, bytes)
    headers["Content-Type"] = "application/octet-stream" if is_raw else "application/json"
    body = value if is_raw else b"" if method == "GET" else json.dumps(value).encode()
    return send(node.host, method, f"/api/{path}", body, headers)
