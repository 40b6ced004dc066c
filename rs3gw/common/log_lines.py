"""Formats log records as text or JSON, without secrets, so that clients cannot forge a line.

Add structured data with `logger.info("...", extra=fields(bucket="b"))`.
"""

import json
import logging
import re
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any

from rs3gw.common import clock, identity, request_ids
from rs3gw.common.errors import Rs3gwError

INDENT = "\n    "
# Collectors split or drop what is longer than some 16 KiB.
TEXT_MAX_CHARS = 6000
# Control characters except tab and newline, marks of text direction, and surrogates.
_CONTROLS = re.compile(
    "[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029\u200e\u200f\u202a-\u202e\u2066-\u2069\ud800-\udfff]"
)
_PLAIN = re.compile(r"[\w./:,+@%-]+", re.ASCII)
_SECRETS = re.compile(
    r"(?i)(authorization['\"]?\s*[:=]\s*['\"]?)[^\r\n'\"]+"
    r"|((?:signature|security-token|password|secret|secret[-_]?(?:access[-_]?)?key)=)[^&\s'\",;]+"
    r"|(://)[^/\s@'\"]+(?=@)"
)
# Neither form shows threads, and looking them up takes a third of what a line costs.
logging.logThreads = logging.logProcesses = logging.logMultiprocessing = False
_encode = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=str).encode


def fields(**known: Any) -> dict[str, Any]:
    """Return the `extra` of a logging call, without values that are None, empty or 0."""
    return {"fields": {name: value for name, value in known.items() if value}}


def without_secrets(text: str) -> str:
    """Mask the signatures, tokens and passwords in a text."""
    if "=" not in text and ":" not in text:
        return text
    return _SECRETS.sub(lambda found: f"{found[1] or found[2] or found[3]}***", text)


@lru_cache(maxsize=2)
def _second(unix_seconds: int) -> str:
    return clock.from_ms(unix_seconds * 1000).strftime("%Y-%m-%dT%H:%M:%S")


def _utc(unix_seconds: float) -> str:
    """Return a time as in RFC 3339, with milliseconds."""
    return f"{_second(int(unix_seconds))}.{int(unix_seconds % 1 * 1000):03d}Z"


def _visible(text: str) -> str:
    """Escape the control characters in a text."""
    return text if text.isprintable() else _CONTROLS.sub(_escaped, text)


def _escaped(found: re.Match[str]) -> str:
    # Some JSON parsers refuse a lone surrogate, even an escaped one.
    return "\\ufffd" if "\ud800" <= found[0] <= "\udfff" else f"\\u{ord(found[0]):04x}"


def _bounded(text: str) -> str:
    """Return a text, or the two ends of a long one: a traceback ends in what went wrong."""
    if len(text) <= TEXT_MAX_CHARS:
        return text
    half = TEXT_MAX_CHARS // 2
    return f"{text[:half]} [...] {text[-half:]}"


class LineFormatter(logging.Formatter):
    """For people: writes control characters out and indents what follows a record's first line."""

    def format(self, record: logging.LogRecord) -> str:
        return _visible(super().format(record)).replace("\n", INDENT)

    def formatTime(self, record: logging.LogRecord, datefmt: str | None = None) -> str:  # noqa: N802
        return _utc(record.created)

    def formatException(self, ei: Any) -> str:  # noqa: N802
        return without_secrets(super().formatException(ei))

    def formatMessage(self, record: logging.LogRecord) -> str:  # noqa: N802
        record.message = without_secrets(record.message)
        ids = request_ids.current()
        known = dict(getattr(record, "fields", {}))
        if ids is not None and not ids.task:
            known["request_id"] = ids.request_id
        return " ".join([super().formatMessage(record), *_pairs(known)])


def _pairs(known: Mapping[str, Any]) -> list[str]:
    texts = [",".join(map(str, v)) if isinstance(v, list) else str(v) for v in known.values()]
    # Most lines need no quotation marks, which one look at all texts together tells.
    if not all(texts) or not _PLAIN.fullmatch("".join(texts)):
        texts = [text if _PLAIN.fullmatch(text) else _encode(text) for text in texts]
    return [f"{name}={text}" for name, text in zip(known, texts, strict=True)]


class JsonFormatter(logging.Formatter):
    """Writes one JSON object a line; `process` is `web`, `worker` or the name of a command."""

    def __init__(self, *, region: str, process: str) -> None:
        super().__init__()
        self._place = {"node": "", "region": region, "process": process}

    def format(self, record: logging.LogRecord) -> str:
        if not self._place["node"]:
            # A node has no name before its first start.
            with suppress(Rs3gwError):
                self._place["node"] = identity.load().node_id
        line: dict[str, Any] = {
            "time": _utc(record.created),
            "level": record.levelname.lower(),
            "logger": record.name,
            "message": _bounded(without_secrets(record.getMessage())),
            **self._place,
        }
        ids = request_ids.current()
        if ids is not None:
            line["request_id"] = ids.request_id
            line["trace_id"] = ids.trace_id
            if ids.task:
                line["task"] = ids.task
        found: Mapping[str, Any] = getattr(record, "fields", {})
        line.update(found)
        if record.exc_info:
            line["exception"] = _bounded(without_secrets(self.formatException(record.exc_info)))
        return _visible(_encode(line))
