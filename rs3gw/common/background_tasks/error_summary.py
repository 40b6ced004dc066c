"""Shortens an exception to one line without secrets, which every user of the admin may read."""

import re

from rs3gw.common.errors import Rs3gwError
from rs3gw.common.logs.log_format import without_secrets

CHARS_MAX = 300
_CHARS_READ_MAX = 2000
_USER_INFO = re.compile(r"://\S*@")
_MASKED = re.compile(
    # The path and query of a URL: those of webhooks are secrets.
    r"(://[^/\s'\"]+/|\burl: /)[^\s'\"]+"
    r"|(\b(?:bearer|basic) )\S+"
    r"|((?:secret|password|passwd|token|credential|(?:api|access|private)[-_]?key)\w*"
    r"['\"]?\s*[:=]\s*)(?:b?'[^']*'|b?\"[^\"]*\"|[^\s,;&]+)",
    re.IGNORECASE,
)
# Generated keys and tokens are long, and have capitals or digits. Paths begin with a slash.
_RANDOM = re.compile(r"(?<![\w/+.-])(?=[\w/+-]*(?:\d|[A-Z]{2}))[\w+][\w/+-]{23,}=*")


def summarize(error: BaseException) -> str:
    """Return the first line of an error; later lines of database errors quote rows."""
    text = error.message if isinstance(error, Rs3gwError) else str(error)
    line = text.strip().partition("\n")[0][:_CHARS_READ_MAX]
    line = _USER_INFO.sub("://***@", line)
    line = _MASKED.sub(lambda found: f"{found[1] or found[2] or found[3]}***", line)
    line = _RANDOM.sub("***", without_secrets(line))
    line = "".join(char if char.isprintable() else " " for char in line)
    return f"{type(error).__name__}: {line}".removesuffix(": ")[:CHARS_MAX]
