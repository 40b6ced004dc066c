"""Requests that proxies tend to refuse or change, as stories to tell to a node or a proxy."""

import base64
import gzip
import itertools
import json
import re
import ssl
import string
import uuid
import zlib
from email.header import decode_header
from urllib.parse import quote, urlencode, urlsplit

from tests.helpers.nodes.proxies import DOMAIN
from tests.integration.s3.signing import Chunks, Signed
from tests.integration.server.raw import Client

# They describe the connection, the moment or the node.
UNCOMPARED_HEADERS = {
    "alt-svc", "connection", "date", "last-modified", "server", "via", "x-amz-id-2",
    "x-amz-request-id", "x-rs3gw-after",
}  # fmt: skip
UNCOMPARED_ELEMENTS = re.compile(rb"<(RequestId|HostId|LastModified|UploadId|Location)>[^<]*")
STORIES = []


class Visitor:
    """A client with a bucket of its own, which keeps its connection for as long as it may.

    Attributes:
        answers: Status, headers and body of each answer, without what differs between two visits.
    """

    def __init__(self, region, proxy=None):
        self.answers = []
        self.bucket = f"awkward-{uuid.uuid4().hex[:8]}"
        self._keys = {
            "access_key": region.report["access_key"],
            "secret": region.report["secret_key"],
        }
        self._port = proxy.https if proxy else urlsplit(region.nodes[0]["s3_url"]).port
        self._tls = ssl.create_default_context(cafile=proxy.ca) if proxy else None
        self._client = None

    def __enter__(self):
        self.ask(200, "PUT", "")
        return self

    def __exit__(self, *_):
        if self._client:
            self._client.socket.close()
        self._client = None

    def sign(self, method, key, headers=None, *, is_virtual=False, **options):
        host = f"{self.bucket}.{DOMAIN}" if is_virtual else DOMAIN
        path = ("/" if is_virtual else f"/{self.bucket}/") + quote(key)
        headers = {"host": f"{host}:{self._port}", **(headers or {})}
        return Signed(path, method, headers, **self._keys, **options).sign()

    def ask(self, status, method, key, headers=None, body=b"", *, spelled=None, **options):
        """Send a signed request; `spelled` maps parts of its head to what is sent instead."""
        return self.send(status, self.sign(method, key, headers, **options), body, spelled)

    def send(self, status, request, body=b"", spelled=None):
        if body and "transfer-encoding" in request.headers:
            body = b"%x\r\n%b\r\n0\r\n\r\n" % (len(body), body)
        elif request.method in ("PUT", "POST"):
            request.headers["content-length"] = str(len(body))
        head = request.head()
        for old, new in (spelled or {}).items():
            assert old.encode() in head
            head = head.replace(old.encode(), new.encode())
        client = self._client = self._client or Client(self._port, DOMAIN, tls=self._tls)
        awaits_continue = "expect" in request.headers
        answer = client.ask(head + (b"" if awaits_continue else body), method=head.split()[0])
        if answer.status == 100:
            client.send(body)
        while answer.status == 100:
            answer = client.answer()
        if answer.headers.get("connection") == "close":
            self.__exit__()
        assert answer.status == status, (head[:200], answer.body[:400])
        self._note(answer)
        return answer

    def _note(self, answer):
        headers = {
            name: value.replace(self.bucket, "")
            for name, value in answer.headers.items()
            if name not in UNCOMPARED_HEADERS
        }
        body = UNCOMPARED_ELEMENTS.sub(b"", answer.body).replace(self.bucket.encode(), b"")
        # Only a success keeps its framing, and the host in `Location` differs in length.
        if answer.status >= 400 or b"<Location>" in answer.body:
            headers.pop("content-length", None)
            headers.pop("transfer-encoding", None)
        self.answers.append((answer.status, headers, body))

    def store(self, key, headers=None, body=b"stored", **options):
        """Store an object, and read it back with GET and HEAD."""
        self.ask(200, "PUT", key, headers, body, **options)
        self.ask(200, "HEAD", key, **options)
        found = self.ask(200, "GET", key, **options)
        assert found.body == body
        return found


def story(function):
    STORIES.append(function)
    return function


@story
def largest_metadata(visitor):
    visitor.store("ascii", {"x-amz-meta-a": "v" * 2047})
    found = visitor.store("chinese", {"x-amz-meta-a": "漢" * 682})
    assert decode_header(found.headers["x-amz-meta-a"]) == [("漢".encode() * 682, "utf-8")]
    # That is what nginx takes by default.
    assert len(found.raw_head) < 4096
    visitor.ask(400, "PUT", "more", {"x-amz-meta-a": "v" * 2048})


@story
def most_metadata(visitor):
    pairs = itertools.product(string.ascii_lowercase + string.digits, repeat=2)
    visitor.store("a", {f"x-amz-meta-{a}{b}": "v" for a, b in itertools.islice(pairs, 682)})


@story
def longest_headers_of_an_object(visitor):
    visitor.store("a", {"content-disposition": "d" * 8000, "cache-control": "漢" * 2794})
    visitor.ask(400, "PUT", "more", {"content-disposition": "d" * 16_385})


@story
def odd_header_names(visitor):
    names = ["my_name", "my-name", "b.c", "_", "a+b!#$%&'*^`|~", "n" * 240]
    found = visitor.store("a", {f"x-amz-meta-{name}": "v" for name in names})
    assert found.headers.keys() >= {f"x-amz-meta-{name}" for name in names}


@story
def repeated_and_empty_headers(visitor):
    visitor.store("empty", {"x-amz-meta-a": "", "x-amz-meta-b": "1 2", "content-type": ""})
    twice = {"a: 1,2": "a: 1\r\nx-amz-meta-a: 2"}
    visitor.ask(200, "PUT", "twice", {"x-amz-meta-a": "1,2"}, spelled=twice)
    visitor.ask(200, "GET", "twice")


@story
def signed_expectation(visitor):
    visitor.ask(200, "PUT", "b", {"expect": "100-continue"}, b"body")
    visitor.ask(200, "PUT", "c", {"expect": "100-continue"})


@story
def signed_framing(visitor):
    visitor.ask(200, "PUT", "a", {"transfer-encoding": "chunked"}, b"body")
    visitor.ask(200, "GET", "a", {"content-length": "0"})
    visitor.ask(200, "GET", "a", {"connection": "keep-alive"})
    visitor.ask(204, "DELETE", "a", {"content-length": "0"})


@story
def largest_tags(visitor):
    tags = {f"{number}{'漢' * 127}": "字" * 256 for number in range(10)}
    visitor.store("a", {"x-amz-tagging": urlencode(tags)})
    visitor.ask(200, "GET", "a", query={"tagging": ""})


@story
def largest_policy(visitor):
    statement = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": [f"arn:aws:s3:::{visitor.bucket}/{number:0900}" for number in range(21)],
    }
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
    visitor.ask(204, "PUT", "", body=policy, query={"policy": ""})
    visitor.ask(200, "GET", "", query={"policy": ""})


@story
def longest_keys_and_urls(visitor):
    key = "漢" * 341
    visitor.store(key, expires="60")
    visitor.ask(200, "PUT", "copy", {"x-amz-copy-source": quote(f"{visitor.bucket}/{key}")})
    query = {"list-type": "2", "prefix": key, "start-after": key[1:], "delimiter": key}
    visitor.ask(200, "GET", "", query=query, expires="60")
    visitor.ask(200, "GET", key, query={"response-content-disposition": "d" * 12_500})


@story
def odd_keys(visitor):
    keys = [
        "a//b", "/a", "//", "a%2Fb", "a+b c", "é/漢字", "a/../b", "../a", "..", ".", "a/./b", "a.",
        "a/", "%", "a?b#c&d=e;f", "a\\b", "~!*'()\"", "admin/a", " ", "a\tb\nc", "{a}|[b]^`<>",
    ]  # fmt: skip
    for key in keys:
        visitor.store(key, body=key.encode())
    visitor.ask(200, "GET", "", query={"list-type": "2", "encoding-type": "url"})


@story
def keys_that_are_not_escaped(visitor):
    for text in ("+", ";", ",=:@&$", "!*'()", "[]", "|^{}"):
        key = f"a{text}b"
        visitor.store(key, spelled={quote(key): key})
    visitor.store("c/d", spelled={"c/d": "c%2fd"})


@story
def virtual_hosts(visitor):
    for key in ("a", "/a", "a//b", "a/../b", "admin/", "healthz/ready"):
        visitor.store(key, is_virtual=True)
    visitor.store("link", is_virtual=True, expires="60")
    visitor.ask(200, "GET", "", is_virtual=True)


@story
def queries_with_semicolons(visitor):
    visitor.store("a;b")
    visitor.ask(200, "GET", "", query={"prefix": "a;b"}, spelled={"%3B": ";"})
    headers = {"x-amz-meta-a": "b"}
    visitor.ask(200, "PUT", "link", headers, expires="60", spelled={"%3B": ";"})


@story
def links_that_name_a_file(visitor):
    visitor.store("a")
    text = 'attachment; filename="Résumé 漢.pdf"'
    query = {"response-content-disposition": text, "response-content-type": "text/html"}
    found = visitor.ask(200, "GET", "a", query={**query}, expires="60")
    assert found.headers["content-disposition"].encode("latin-1") == text.encode()
    visitor.ask(200, "GET", "a", query=dict.fromkeys(query, "a\x01\x7fb"), expires="60")


@story
def stored_encodings(visitor):
    body = gzip.compress(b"text" * 1000, mtime=0)
    visitor.store("a", {"content-encoding": "gzip"}, body)
    visitor.store("not-gzip", {"content-encoding": "gzip"})
    for accepted in ("gzip", "identity", "br, gzip"):
        assert visitor.ask(200, "GET", "a", {"accept-encoding": accepted}).body == body


@story
def pages_and_missing_types(visitor):
    page = b"<html>" + b"text" * 1000
    visitor.store("untyped", body=page)
    visitor.store("page", {"content-type": "text/html"}, page)
    assert visitor.ask(200, "GET", "page", {"accept-encoding": "gzip"}).body == page


@story
def ranges_and_conditions(visitor):
    etag = visitor.store("a", body=bytes(range(256)) * 400).headers["etag"]
    for status, headers in [
        (206, {"range": "bytes=5-70000"}),
        (206, {"range": "bytes=-1"}),
        (200, {"range": "bytes=0-1,5-6"}),
        (416, {"range": "bytes=999999-"}),
        (206, {"range": "bytes=0-1", "if-range": etag}),
        (200, {"range": "bytes=0-1", "if-range": '"other"'}),
        (304, {"if-none-match": etag}),
        (412, {"if-match": '"other"'}),
        (412, {"if-unmodified-since": "Sat, 01 Jan 2000 00:00:00 GMT"}),
        (200, {"if-match": etag, "if-unmodified-since": "Sat, 01 Jan 2000 00:00:00 GMT"}),
    ]:
        visitor.ask(status, "GET", "a", headers)
        visitor.ask(status, "HEAD", "a", headers)


@story
def early_refusals(visitor):
    visitor.store("a")
    for size_bytes in (10, 100_000, 2**20):
        headers = {"expect": "100-continue", "if-none-match": "*"}
        visitor.ask(412, "PUT", "a", headers, bytes(size_bytes), unsigned_headers=("expect",))
        visitor.store(f"after-{size_bytes}")


@story
def empty_bodies(visitor):
    visitor.store("a", body=b"")
    visitor.store("folder/", body=b"")
    visitor.ask(204, "DELETE", "a")
    visitor.ask(404, "HEAD", "missing")
    visitor.ask(404, "GET", "missing")


@story
def trailers(visitor):
    for payload, framing in itertools.product(
        (b"", b"text"), ({}, {"transfer-encoding": "chunked"})
    ):
        headers = framing | {
            "content-encoding": "aws-chunked",
            "x-amz-decoded-content-length": str(len(payload)),
            "x-amz-trailer": "x-amz-checksum-crc32",
        }
        checksum = base64.b64encode(zlib.crc32(payload).to_bytes(4)).decode()
        body = Chunks().body(payload, 3, [("x-amz-checksum-crc32", checksum)])
        visitor.ask(200, "PUT", "a", headers, body, payload="STREAMING-UNSIGNED-PAYLOAD-TRAILER")
        assert visitor.ask(200, "GET", "a", {"x-amz-checksum-mode": "ENABLED"}).body == payload


@story
def upload_in_parts(visitor):
    begun = visitor.ask(200, "POST", "a", query={"uploads": ""})
    upload = {"uploadId": re.search(r"<UploadId>(.*?)<", begun.body.decode())[1]}
    part = visitor.ask(200, "PUT", "a", body=b"part", query=upload | {"partNumber": "1"})
    listed = f"<Part><PartNumber>1</PartNumber><ETag>{part.headers['etag']}</ETag></Part>"
    body = f"<CompleteMultipartUpload>{listed}</CompleteMultipartUpload>".encode()
    visitor.ask(200, "POST", "a", body=body, query=upload)
    visitor.ask(206, "GET", "a", query={"partNumber": "1"})
