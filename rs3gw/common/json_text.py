"""Locates errors in hand-written JSON, by line and column."""

import json
import re
from collections.abc import Iterator
from typing import Any

from rs3gw.common.text_files import BOM, position

# The names and list indexes that lead to a value.
Path = tuple[str | int, ...]

_TOKEN = re.compile(r'"(?:[^"\\]|\\.)*"|[{}\[\],:]|[^\s{}\[\],:"]+')
# Deeper values get the position of a parent: each path costs memory by its length.
_DEPTH_MAX = 16
_ADVICE = {
    BOM: "save the file as UTF-8 without a byte order mark",
    "\xa0": "replace this non-breaking space with a plain one",
    **dict.fromkeys("'‘’“”„", 'use straight double quotes (")'),
    "\u200b": "remove the invisible character here",
    "`": "remove the backticks around the text",
    **dict.fromkeys("/#", "JSON has no comments"),
}


class NotJson(ValueError):
    """Text is not JSON; the message has the line, the column and the reason."""


def read_json(text: str, **options: Any) -> Any:
    """Parse JSON with the options of `json.loads`; raise `NotJson`."""
    try:
        return json.loads(text, **options)
    except json.JSONDecodeError as error:
        raise NotJson(_describe_decode_error(error)) from None


def _describe_decode_error(error: json.JSONDecodeError) -> str:
    text, at = error.doc, error.pos
    before, found = text[:at].rstrip(), text[at : at + 1]
    reason = error.msg[0].lower() + error.msg[1:].removesuffix(" at").removesuffix(" starting")
    if "trailing comma" in reason:
        reason = "remove this trailing comma"
    elif not found:
        at, reason = len(before), "the text ends too early" if before else "the text is empty"
    elif "escape" not in reason:
        reason = _ADVICE.get(found, reason)
    return f"{position(text, at)}: {reason}"


def position_of(text: str, path: Path) -> str:
    """Return the line and column of a member of valid JSON, or of its closest parent."""
    offsets = dict(_value_offsets(text))
    while path not in offsets:
        path = path[:-1]
    return position(text, offsets[path])


def position_of_duplicate(text: str) -> str:
    """Return the line and column of the first name that an object has twice."""
    seen = set()
    for path, offset in _value_offsets(text):
        if path in seen:
            return position(text, offset)
        seen.add(path)
    return position(text, 0)


def _value_offsets(text: str) -> Iterator[tuple[Path, int]]:
    """Yield the path and offset of each value; for a member of an object, that of its name."""
    path: list[str | int] = []
    previous = ""
    for match in _TOKEN.finditer(text):
        word = match[0]
        if word in ("}", "]"):
            path.pop()
        elif word not in (",", ":"):
            if previous != ":" and len(path) <= _DEPTH_MAX:
                if path:
                    path[-1] = path[-1] + 1 if isinstance(path[-1], int) else json.loads(word)
                yield tuple(path), match.start()
            if word in ("{", "["):
                path.append("" if word == "{" else -1)
        previous = word
