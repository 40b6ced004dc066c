"""Lines of the log: a record begins a line, and nothing that a client sent can.

Both forms say which node, request or task a record is about, and leave secrets out. What a program
should find in a record stands in its `fields`: `logger.info("...", extra=fields(bucket="b"))`.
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
# Control characters but tabs and line ends: terminals obey some of them, and of the others that
# follow, some turn the direction of writing.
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
    """Return what `extra` of a logging call takes; what is None, empty or 0 is left out."""
    return {"fields": {name: value for name, value in known.items() if value}}


def without_secrets(text: str) -> str:
    """Return a text with signatures, tokens and passwords in it blotted out."""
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
    """Return a text with the name of each character that is not to be seen in its place."""
    return text if text.isprintable() else _CONTROLS.sub(_escaped, text)


def _escaped(found: re.Match[str]) -> str:
    # Half a character is no text, and some readers of JSON refuse its name too.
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
        """Return a record as text; its further lines, such as a traceback's, are indented."""
        return _visible(super().format(record)).replace("\n", INDENT)

    def formatTime(self, record: logging.LogRecord, datefmt: str | None = None) -> str:  # noqa: N802
        """Return when a record was made, in UTC."""
        return _utc(record.created)

    def formatException(self, ei: Any) -> str:  # noqa: N802
        """Return a traceback."""
        return without_secrets(super().formatException(ei))

    def formatMessage(self, record: logging.LogRecord) -> str:  # noqa: N802
        """Return a record's first line: its message, and what else is known."""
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
    """For programs: one JSON object a line.

    Args:
        region: Region of this node.
        process: `web`, `worker`, or the command that runs.
    """

    def __init__(self, *, region: str, process: str) -> None:
        super().__init__()
        self._place = {"node": "", "region": region, "process": process}

    def format(self, record: logging.LogRecord) -> str:
        """Return a record as a line."""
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
