"""Finds prefixes that look like patterns or paths. Programs may mean them, so none is refused."""

import re

from rs3gw.common.typed_values import wildcard_problem
from rs3gw.s3.core import xml

SETTINGS = ("lifecycle", "logging", "notification", "website")
_PATHS = (".//Prefix", ".//TargetPrefix", ".//KeyPrefixEquals", ".//FilterRule/Value")
_SELECTING = (
    *(".//Prefix", ".//KeyPrefixEquals"),
    *(f".//FilterRule[Name='{name}']/Value" for name in ("prefix", "Prefix")),
)
_PASTED = re.compile(r"""^[\s"'`“„]|/\s+$""")
# A document without these is not parsed.
_MARKS = re.compile(r"""\*|>(?:s3://|[/"'`“„&]|\s+[^<\s])|/\s+<""")


def warnings(document: str) -> list[str]:
    """Return a warning for each in the valid XML of one of `SETTINGS`."""
    if not _MARKS.search(document):
        return []
    root = xml.parse(document.encode())
    texts = {element.text or "" for path in _PATHS for element in root.iterfind(path)}
    prefixes = {element.text or "" for path in _SELECTING for element in root.iterfind(path)}
    found = [*sorted(map(wildcard_problem, texts)), *map(_prefix_problem, sorted(prefixes))]
    return list(filter(None, found))


def _prefix_problem(text: str) -> str:
    if _PASTED.search(text):
        return (
            f"The prefix “{text[:100]}” has a space or a quote around it, and matches only keys "
            "that have it too. Write a folder like logs/."
        )
    start = next(filter(text.startswith, ("/", "s3://")), "")
    return start and (
        f"The prefix {text[:100]} matches only keys that begin with {start}, which is rare. "
        "Write a folder like logs/."
    )
