"""Request heads and whole responses of the peer HTTP client."""

import http.client
from types import SimpleNamespace

import pytest

from cluster.http_messages import ResponseReader, ResponseTooLarge, request_head

OK = b"HTTP/1.1 200 OK\r\n"


def read(data, piece_bytes=7):
    pieces = (data[start : start + piece_bytes] for start in range(0, len(data), piece_bytes))
    reader = ResponseReader()
    body = reader.read(SimpleNamespace(recv=lambda _: next(pieces, b"")), 100)
    return reader, body


@pytest.mark.parametrize(
    ("data", "keeps_alive"),
    [
        (OK + b"Content-Length: 5\r\n\r\nhello", True),
        (OK + b"Content-Length: 5\r\nConnection: close\r\n\r\nhello", False),
        (OK + b"Transfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3\r\nllo\r\n0\r\n\r\n", True),
        (b"HTTP/1.0 200 OK\r\n\r\nhello", False),
        (b"HTTP/1.1 100 Continue\r\n\r\n" + OK + b"Content-Length: 5\r\n\r\nhello", True),
    ],
)
def test_body_is_read_in_each_framing(data, keeps_alive):
    reader, body = read(data)
    assert (reader.status, body, reader.keeps_alive) == (200, b"hello", keeps_alive)


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"SSH-2.0-OpenSSH\r\n",
        OK + b"Content-Le",
        OK + b"Content-Length: 6\r\n\r\nhello",
        OK + b"Transfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n",
        OK + b"A: b\r\n" * 30_000 + b"Content-Length: 0\r\n\r\n",
        (OK + b"Content-Length: 0\r\n\r\n") * 2,
    ],
    ids=["empty", "no HTTP", "cut head", "cut body", "cut chunks", "long head", "two responses"],
)
def test_broken_response_is_an_error(data):
    with pytest.raises(http.client.HTTPException):
        read(data, 4096)


def test_body_above_the_limit_is_refused():
    with pytest.raises(ResponseTooLarge):
        read(b"HTTP/1.0 200 OK\r\n\r\n" + b"x" * 101)


@pytest.mark.parametrize(
    ("host", "port", "expected"),
    [("::1", 81, b"[::1]:81"), ("node", 80, b"node"), ("bücher.test", 80, b"xn--bcher-kva.test")],
)
def test_head_names_the_host(host, port, expected):
    head = request_head(http.client.HTTPConnection(host, port), "GET", "/a", {"B": "c"})
    assert head == b"GET /a HTTP/1.1\r\nHost: " + expected + b"\r\nB: c\r\n\r\n"


@pytest.mark.parametrize(("target", "value"), [("/a b", ""), ("/a\n", ""), ("/a", "b\r\nC: d")])
def test_text_that_would_break_the_head_is_refused(target, value):
    with pytest.raises(http.client.InvalidURL):
        request_head(http.client.HTTPConnection("node"), "GET", target, {"B": value})
