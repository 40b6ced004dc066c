"""Finds prefixes that look like patterns. Programs may mean them, so they only get a warning."""

from rs3gw.common.typed_values import wildcard_problem
from rs3gw.s3.core import xml

SETTINGS = ("lifecycle", "logging", "notification", "website")
_PATHS = (".//Prefix", ".//TargetPrefix", ".//KeyPrefixEquals", ".//FilterRule/Value")


def warnings(document: str) -> list[str]:
    """Return a warning for each in the valid XML of one of `SETTINGS`."""
    if "*" not in document:
        return []
    root = xml.parse(document.encode())
    texts = {element.text or "" for path in _PATHS for element in root.iterfind(path)}
    return sorted(filter(None, map(wildcard_problem, texts)))
