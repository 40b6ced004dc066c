"""Every S3 request gets an S3 response, never an internal error."""

import io
import itertools

from django.core.handlers.wsgi import WSGIRequest
from hypothesis import given
from hypothesis import strategies as st

from replication.log.writes import bucket_writes
from rs3gw.s3 import authentication, views
from rs3gw.s3.accounts.core.checks import ROOT
from rs3gw.s3.core.operation_routing import BUCKET, OBJECT, SUB_RESOURCES
from tests.property.fuzz import documents
from tests.property.fuzz.mutation import FUZZED, bounded, mutated

CALLER = authentication.Identity("AK", ROOT, ROOT, b"key", authentication.ANONYMOUS.claim)
VALUES = st.one_of(
    st.sampled_from(
        [
            "", "0", "1", "-1", "3", "10001", "9" * 20,
            "9" * 5000, "bytes=0-" + "9" * 5000, "null", "url", "/", "k", "a/", "true", "2",
            "%00", "%FF", "a%00=%FF", "/fuzz-0/%00", "AA==", "%D9%A3", "%ED%A0%80",
            "a" * 1025, "*", "bytes=0-1", "AES256", "private",
            "Wed, 12 Aug 2026 10:00:00 GMT", "fuzz-0/k", "/fuzz-0/k?versionId=null", "a=b&a=b",
            "REPLACE", "GOVERNANCE", "2036-01-01T00:00:00Z", "=?utf-8?q?=00?=", "CRC32", "AAAAAA==",
            "STREAMING-UNSIGNED-PAYLOAD-TRAILER", "UNSIGNED-PAYLOAD", 'id="root"', "ETag,Checksum",
        ]
    ),
    st.text(st.characters(max_codepoint=255, exclude_characters="\r\n&#"), max_size=8),
)  # fmt: skip
PARAMETERS = st.sampled_from(
    [
        "prefix", "marker", "max-keys", "delimiter", "encoding-type",
        "list-type", "continuation-token", "start-after", "fetch-owner", "versionId", "key-marker",
        "version-id-marker", "upload-id-marker", "max-uploads", "max-parts", "part-number-marker",
        "response-content-type", "response-expires", "response-content-disposition", "max-buckets",
    ]
)  # fmt: skip
HEADERS = st.sampled_from(
    [
        "x-amz-copy-source", "x-amz-copy-source-range", "x-amz-copy-source-if-match",
        "x-amz-copy-source-if-modified-since", "x-amz-metadata-directive", "x-amz-meta-a",
        "x-amz-tagging", "x-amz-tagging-directive", "x-amz-acl", "x-amz-grant-read", "range",
        "x-amz-storage-class", "x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date",
        "x-amz-object-lock-legal-hold", "x-amz-bucket-object-lock-enabled", "content-md5",
        "x-amz-object-ownership", "x-amz-server-side-encryption", "x-amz-checksum-crc32",
        "x-amz-server-side-encryption-customer-algorithm", "x-amz-checksum-algorithm",
        "x-amz-server-side-encryption-customer-key", "x-amz-sdk-checksum-algorithm",
        "x-amz-server-side-encryption-customer-key-md5", "x-amz-content-sha256", "x-amz-trailer",
        "x-amz-decoded-content-length", "x-amz-object-attributes", "x-amz-max-parts", "if-match",
        "if-none-match", "if-modified-since", "if-unmodified-since", "expires", "content-encoding",
        "x-amz-checksum-type", "x-amz-mp-object-size", "x-amz-write-offset-bytes", "origin",
        "x-rs3gw-after", "access-control-request-method", "access-control-request-headers",
        "x-amz-part-number-marker", "x-amz-bypass-governance-retention",
        "x-amz-expected-bucket-owner",
    ]
)  # fmt: skip
KEYS = st.sampled_from(["/k", "/k", "/k", "/a/b", "/..", "//", "/%00", "/%FF", "/%0D%0AX:%201"])
ROUTES = st.one_of(
    st.tuples(st.sampled_from(sorted(BUCKET)), st.just("")),
    st.tuples(st.sampled_from(sorted(OBJECT)), KEYS),
    st.tuples(st.sampled_from(sorted(OBJECT)), KEYS),
    st.tuples(
        st.tuples(
            st.sampled_from(["GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "PATCH"]),
            st.sampled_from(sorted(SUB_RESOURCES)),
        ),
        KEYS,
    ),
)


def request_of(method, path, query="", headers=(), body=b""):
    """Return a request as the server hands it on."""
    environ = {
        "REQUEST_METHOD": method,
        "RAW_URI": f"{path}?{query}",
        "PATH_INFO": path,
        "QUERY_STRING": query,
        "CONTENT_LENGTH": str(len(body)),
        "HTTP_HOST": "node.test",
        "SERVER_NAME": "node.test",
        "SERVER_PORT": "80",
        "wsgi.url_scheme": "http",
        "wsgi.input": io.BytesIO(body),
    }
    for name, value in headers:
        key = name.upper().replace("-", "_")
        environ[key if key == "CONTENT_TYPE" else f"HTTP_{key}"] = value
    return WSGIRequest(environ)


class Place:
    """A bucket to work in; another one when requests have shut or removed it."""

    def __init__(self):
        self._numbers = itertools.count()
        self.renew()

    def renew(self):
        self.name = f"fuzz-{next(self._numbers)}"
        bucket_writes.create_bucket(name=self.name, owner=ROOT)
        found = self.send("POST", "/k", "uploads")
        self.upload_id = found.content.partition(b"<UploadId>")[2].partition(b"<")[0].decode()
        assert self.send("PUT", "/k", body=b"hello").status_code == 200
        part = f"partNumber=1&uploadId={self.upload_id}"
        assert self.send("PUT", "/k", part, body=b"part").status_code == 200

    def send(self, method, key, query="", headers=(), body=b""):
        return views.endpoint(request_of(method, f"/{self.name}{key}", query, headers, body))


@st.composite
def requests(draw):
    """What makes a request: method, key, query, headers and body."""
    (method, sub_resource), key = draw(ROUTES)
    names = [name for name in sub_resource.split(",") if name]
    values = {"partNumber": st.sampled_from(["1", "2", "0", "x"]), "uploadId": st.just("k")}
    query = [(name, draw(st.one_of(values.get(name, st.just("")), VALUES))) for name in names]
    query += draw(st.lists(st.tuples(PARAMETERS, VALUES), max_size=3))
    headers = draw(st.lists(st.tuples(HEADERS, VALUES), max_size=3))
    seed = documents.BY_SUB_RESOURCE.get(names[-1] if names else "", b"content")
    if (method, key, names) == ("POST", "", []):
        headers.append(("content-type", "multipart/form-data; boundary=b"))
        seed = documents.FORM
    return method, key, query, headers, draw(mutated(seed))


def test_s3_requests_never_cause_internal_error(node, monkeypatch):
    def fail(*_):
        raise

    monkeypatch.setattr(views.authentication, "authenticate", lambda _: CALLER)
    monkeypatch.setattr(views.authentication, "authenticate_form", lambda _: CALLER)
    monkeypatch.setattr(views.logger, "exception", fail)
    place = Place()

    @FUZZED
    @given(requests())
    def check(parts):
        method, key, pairs, headers, body = parts
        query = "&".join(
            f"{name}={place.upload_id if name == 'uploadId' and value == 'k' else value}"
            for name, value in pairs
        )
        with bounded():
            answer = place.send(method, key, query, headers, body)
            content = b"".join(answer.streaming_content) if answer.streaming else answer.content
        assert answer.status_code < 500 or answer.status_code in (501, 503), content
        assert not any("\n" in value or "\r" in value for value in answer.headers.values())
        if b"<Code>AccessDenied" in content or b"<Code>NoSuchBucket" in content:
            place.renew()
        elif method == "DELETE":
            place.send("PUT", "/k", body=b"hello")

    check()
