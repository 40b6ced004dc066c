"""Finds prefixes that look like patterns or paths. Programs may mean them, so none is refused."""

from rs3gw.common.typed_values import wildcard_problem
from rs3gw.s3.core import xml

SETTINGS = ("lifecycle", "logging", "notification", "website")
_PATHS = (".//Prefix", ".//TargetPrefix", ".//KeyPrefixEquals", ".//FilterRule/Value")
_SELECTING = (
    *(".//Prefix", ".//KeyPrefixEquals"),
    *(f".//FilterRule[Name='{name}']/Value" for name in ("prefix", "Prefix")),
)


def warnings(document: str) -> list[str]:
    """Return a warning for each in the valid XML of one of `SETTINGS`."""
    if not any(mark in document for mark in ("*", ">/", ">s3://")):
        return []
    root = xml.parse(document.encode())
    texts = {element.text or "" for path in _PATHS for element in root.iterfind(path)}
    prefixes = {element.text or "" for path in _SELECTING for element in root.iterfind(path)}
    return sorted(filter(None, map(wildcard_problem, texts))) + [
        f"The prefix {text[:100]} matches only keys that begin with {start}, which is rare. "
        "Write a folder like logs/."
        for text in sorted(prefixes)
        for start in ("/", "s3://")
        if text.startswith(start)
    ]
