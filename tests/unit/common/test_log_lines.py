"""Untrusted text cannot forge or break a log line, or leak a secret into it."""

import json
import logging
import sys

import pytest

from rs3gw.common.logs import request_ids
from rs3gw.common.logs.log_format import JsonFormatter, LineFormatter, fields

HOSTILE = [
    'a\n{"level":"error","message":"forged"}',
    "a\r\n2026-01-01 00:00:00 ERROR forged",
    "\x1b]0;title\x07\x1b[31mred\x1b[2J",
    "a\x00b\x7fc\x9b31m\u2028d\u2029",
    "abc\u202egpj.exe\u2066",
    "half \ud800 a character",
    'quotes " and \\ and \\u000a',
]


@pytest.fixture(autouse=True)
def _no_request():
    request_ids.end()
    yield
    request_ids.end()


def record(message="asked for %s", *arguments, error=None, **known):
    made = logging.LogRecord("rs3gw.test", logging.INFO, "", 0, message, arguments, error)
    made.__dict__ |= fields(**known)
    return made


def as_json(made):
    text = JsonFormatter(region="us-east-1", process="web").format(made)
    # Text of other scripts stays readable; what a terminal obeys is written out.
    assert all(c.isprintable() for c in text), text
    return json.loads(text)


def as_text(made):
    return LineFormatter().format(made).partition(" ")[2].replace(" rs3gw.test", "", 1)


@pytest.mark.parametrize("text", HOSTILE)
def test_every_record_is_one_json_object(text):
    line = as_json(record("asked for %s", text, key=text))
    wanted = text.replace("\ud800", "\ufffd")
    assert line["message"] == f"asked for {wanted}"
    assert line["key"] == wanted
    assert line["level"] == "info"


@pytest.mark.parametrize("text", HOSTILE)
def test_every_text_record_starts_exactly_one_line(text):
    first, *others = as_text(record("asked for %s", text, key=text)).split("\n")
    assert first.startswith("INFO asked for ")
    assert all(line.startswith("    ") for line in others)
    assert all(c.isprintable() for c in first + "".join(others))


def test_text_log_field_cannot_forge_another_field():
    line = as_text(record("done", key="a status=200", count=2, dots=["7.1-3", "8.1"]))
    assert line == 'INFO done key="a status=200" count=2 dots=7.1-3,8.1'


@pytest.mark.parametrize(
    ("text", "secret"),
    [
        ("GET /b/k?X-Amz-Signature=0abc12&X-Amz-Date=1", "0abc12"),
        ("GET /b/k?AWSAccessKeyId=a&Signature=aB%2F3d%3D&Expires=1", "aB%2F3d"),
        ("?WebIdentityToken=tok-en", "tok-en"),
        ("?X-Amz-Security-Token=tok-en", "tok-en"),
        ("{'Authorization': 'AWS4-HMAC-SHA256 Credential=a, Signature=0abc12'}", "0abc12"),
        ("authorization: Basic b2xnYTpvcGVu", "b2xnYTpvcGVu"),
        ("cannot connect to redis://:sesame@broker:6379/0", "sesame"),
    ],
)
def test_secrets_are_redacted(text, secret):
    try:
        raise ValueError(text)
    except ValueError:
        made = record("failed: %s", text, error=sys.exc_info())
    for line in (json.dumps(as_json(made)), as_text(made)):
        assert "failed: " in line and "ValueError" in line
        assert secret not in line


def test_log_line_includes_request_id():
    ids = request_ids.begin()
    line = as_json(record("done"))
    assert (line["request_id"], line["trace_id"]) == (ids.request_id, ids.trace_id)
    assert as_text(record("done")) == f"INFO done request_id={ids.request_id}"
    request_ids.end()
    assert "request_id" not in as_json(record("done"))


def test_time_is_utc_with_milliseconds():
    made = record("done")
    made.created = 1_797_503_400.25
    assert as_json(made)["time"] == "2026-12-17T10:30:00.250Z"


def test_long_traceback_keeps_its_end():
    try:
        raise ValueError("x" * 100_000 + " the end")
    except ValueError:
        line = as_json(record("failed", error=sys.exc_info()))
    assert len(line["exception"]) < 10_000
    assert line["exception"].endswith("the end")
