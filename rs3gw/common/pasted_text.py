"""Removes what chats, mail programs and terminals add to a token or an address."""

import re
import unicodedata

_WRAPPING = "\"'`‘’‚“”„«»<> \t\r\n"
_HYPHENS = str.maketrans("‐‑", "--")
_LINE_BREAK = re.compile(r"(?<![ \t])[ \t]*\\?[\r\n][\s>]*")


def unwrap(text: str) -> str:
    """Return a value without quotes around it, invisible marks and line breaks."""
    visible = "".join(char for char in text if unicodedata.category(char) != "Cf")
    return _LINE_BREAK.sub("", visible.translate(_HYPHENS).strip().strip(_WRAPPING))


def token(text: str, prefix: str = "") -> str:
    """Return a token. One that has a `prefix` may have been copied with its whole command."""
    text = unwrap(text)
    if prefix and text.count(prefix) == 1:
        rest = text[text.index(prefix) :]
        text = re.split(r"\s(?:--[a-z]+\b|&&)|--systemd$|[\"'`’“”»>]", rest)[0].rstrip(".,")
    # A field of one line turns a line break into a space.
    return "".join(text.split())
