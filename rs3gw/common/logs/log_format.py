"""Formats log records as text or JSON, without secrets, so that clients cannot forge a line.

Add structured data with `logger.info("...", extra=fields(bucket="b"))`.
"""

import json
import logging
import re
from abc import abstractmethod
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from operator import itemgetter
from typing import Any

from rs3gw.common import clock, identity
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs import request_ids

Fields = Mapping[str, Any]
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
    r"|((?:signature|security-token|identity(?:access)?token|password"
    r"|secret|secret[-_]?(?:access[-_]?)?key)=)[^&\s'\",;]+"
    r"|(://)[^/\s@'\"]+(?=@)"
)
# Neither form shows threads, and looking them up takes a third of what a line costs.
logging.logThreads = logging.logProcesses = logging.logMultiprocessing = False
_encode = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=str).encode
_has_value = itemgetter(1)


def fields(**known: Any) -> dict[str, Any]:
    """Return the `extra` of a logging call, without values that are None, empty or 0."""
    return {"fields": dict(filter(_has_value, known.items()))}


def write(logger: logging.Logger, level: int, message: str, known: Fields) -> None:
    """Log a constant message with fields, for lines that each request or batch writes.

    A `LogRecord` and its way through `logging` cost more than the line, so the node's own handler
    gets the line directly.
    """
    if not logger.isEnabledFor(level):
        return
    known = dict(filter(_has_value, known.items()))
    handlers: list[Any] = logging.root.handlers
    formatter = handlers[0].formatter if len(handlers) == 1 and not logger.handlers else None
    if not isinstance(formatter, _Formatter):
        logger.log(level, message, extra={"fields": known})
        return
    line = formatter.line(clock.now(), logging.getLevelName(level), logger.name, message, known)
    try:
        with handlers[0].lock:
            handlers[0].stream.write(line + "\n")
            handlers[0].stream.flush()
    except OSError, ValueError:
        # Like `logging`: a full disk or a closed stream must not fail a request.
        return


def without_secrets(text: str) -> str:
    """Mask the signatures, tokens and passwords in a text."""
    if "=" not in text and ":" not in text:
        return text
    return _SECRETS.sub(lambda found: f"{found[1] or found[2] or found[3]}***", text)


@lru_cache(maxsize=2)
def _format_second(unix_seconds: int) -> str:
    return clock.from_ms(unix_seconds * 1000).strftime("%Y-%m-%dT%H:%M:%S")


def _format_utc(unix_seconds: float) -> str:
    """Return a time as in RFC 3339, with milliseconds."""
    return f"{_format_second(int(unix_seconds))}.{int(unix_seconds % 1 * 1000):03d}Z"


def _escaped(found: re.Match[str]) -> str:
    # Some JSON parsers refuse a lone surrogate, even an escaped one.
    return "\\ufffd" if "\ud800" <= found[0] <= "\udfff" else f"\\u{ord(found[0]):04x}"


class _Formatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        traceback = self.formatException(record.exc_info) if record.exc_info else ""
        return self.line(
            record.created,
            record.levelname,
            record.name,
            self.shorten(without_secrets(record.getMessage())),
            getattr(record, "fields", {}),
            self.shorten(without_secrets(traceback)),
        )

    def shorten(self, text: str) -> str:
        return text

    @abstractmethod
    def line(
        self, at: float, level: str, logger: str, message: str, known: Fields, traceback: str = ""
    ) -> str: ...


class LineFormatter(_Formatter):
    """For people: escapes control characters, and indents what follows the first line."""

    def line(
        self, at: float, level: str, logger: str, message: str, known: Fields, traceback: str = ""
    ) -> str:
        line = f"{_format_utc(at)} {level} {logger} {message}"
        for name, value in known.items():
            text = ",".join(map(str, value)) if type(value) is list else str(value)
            is_plain = (text.isalnum() and text.isascii()) or _PLAIN.fullmatch(text)
            line += f" {name}={text if is_plain else _encode(text)}"
        ids = request_ids.current()
        if ids is not None and not ids.task:
            line += f" request_id={ids.request_id}"
        if traceback:
            line += f"\n{traceback}"
        return line if line.isprintable() else _CONTROLS.sub(_escaped, line).replace("\n", INDENT)


class JsonFormatter(_Formatter):
    """Writes one JSON object a line; `process` is `web`, `worker` or the name of a command."""

    def __init__(self, *, region: str, process: str) -> None:
        super().__init__()
        self._place = {"node": "", "region": region, "process": process}

    def shorten(self, text: str) -> str:
        """Keep the two ends of a long text: a traceback ends in what went wrong."""
        half = TEXT_MAX_CHARS // 2
        return text if len(text) <= TEXT_MAX_CHARS else f"{text[:half]} [...] {text[-half:]}"

    def line(
        self, at: float, level: str, logger: str, message: str, known: Fields, traceback: str = ""
    ) -> str:
        if not self._place["node"]:
            # A node has no name before its first start.
            with suppress(Rs3gwError):
                self._place["node"] = identity.load().node_id
        found: dict[str, Any] = {
            "time": _format_utc(at),
            "level": level.lower(),
            "logger": logger,
            "message": message,
            **self._place,
        }
        ids = request_ids.current()
        if ids is not None:
            found["request_id"] = ids.request_id
            found["trace_id"] = ids.trace_id
            if ids.task:
                found["task"] = ids.task
        found.update(known)
        if traceback:
            found["exception"] = traceback
        line = _encode(found)
        return line if line.isprintable() else _CONTROLS.sub(_escaped, line)
