"""The raw baseline handler stores and returns its data."""

import hashlib
import io

import pytest

from tests.bench.raw import INLINE_BYTES_MAX, Store
from tests.crash.client import multipart_etag


def _read(file):
    with file:
        return [file.read()]


@pytest.fixture
def ask(tmp_path):
    """Return a function that sends a request to a handler and returns (headers, body)."""
    store = Store(tmp_path)

    def send(method, path, body=b"", query=""):
        found = {}
        environ = {
            "REQUEST_METHOD": method,
            "PATH_INFO": path,
            "QUERY_STRING": query,
            "CONTENT_LENGTH": str(len(body)),
            "wsgi.input": io.BytesIO(body),
            "wsgi.file_wrapper": _read,
        }
        chunks = store.application(environ, lambda _, headers: found.update(headers))
        return found, b"".join(chunks)

    yield send
    store.close()


@pytest.mark.parametrize("size_bytes", [0, 1, INLINE_BYTES_MAX, INLINE_BYTES_MAX + 1, 2**20])
def test_get_returns_stored_body(ask, size_bytes):
    body = bytes(range(256)) * (size_bytes // 256) + b"x" * (size_bytes % 256)
    etag = f'"{hashlib.md5(body, usedforsecurity=False).hexdigest()}"'
    assert ask("PUT", "/b/key", body)[0]["ETag"] == etag
    headers, found = ask("GET", "/b/key")
    assert (headers["ETag"], found) == (etag, body)
    ask("DELETE", "/b/key")
    assert ask("GET", "/b/key")[1] == b""


def test_multipart_upload_assembles_object(ask):
    etags = [
        ask("PUT", "/b/key", part, f"partNumber={number}&uploadId=one")[0]["ETag"].strip('"')
        for number, part in enumerate((b"one", b"two"), 1)
    ]
    assert multipart_etag(etags).encode() in ask("POST", "/b/key", query="uploadId=one")[1]
    assert ask("HEAD", "/b/key")[0]["Content-Length"] == "6"


def test_listing_returns_sorted_keys_of_one_bucket(ask):
    for key in ("/a/1", "/b/2", "/b/1", "/c/1"):
        ask("PUT", key, b"x")
    page = ask("GET", "/b", query="list-type=2&max-keys=5")[1]
    assert page.count(b"<Contents>") == 2
    assert page.index(b"/b/1") < page.index(b"/b/2")
