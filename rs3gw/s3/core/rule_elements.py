"""XML elements that lifecycle rules and replication rules have in common."""

from collections.abc import Callable, Iterable
from xml.etree.ElementTree import Element

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error

RULES_MAX = 1000
ID_CHARS_MAX = 255
PREFIX_BYTES_MAX = 1024


def text(element: Element | None) -> str:
    return "" if element is None else (element.text or "").strip()


def rule_children(root: Element) -> list[Element]:
    elements = root.findall("Rule")
    if not elements:
        raise xml.malformed()
    if len(elements) > RULES_MAX:
        raise S3Error("InvalidRequest", f"A configuration has at most {RULES_MAX} rules.")
    return elements


def parse_rule_id(element: Element | None, new_id: Callable[[], str]) -> str:
    """Return the ID of a rule; `new_id` makes one for a rule without."""
    value = text(element) or new_id()
    if len(value) > ID_CHARS_MAX:
        raise S3Error("InvalidArgument", "ID length should not exceed allowed limit of 255")
    return value


def check_unique(rule_ids: Iterable[str]) -> None:
    ids = list(rule_ids)
    if len(set(ids)) != len(ids):
        raise S3Error(
            "InvalidArgument", "Rule ID must be unique. Found same ID for more than one rule"
        )


def is_enabled(element: Element | None) -> bool:
    status = text(element)
    if status not in ("Enabled", "Disabled"):
        raise xml.malformed()
    return status == "Enabled"


def parse_prefix(element: Element | None) -> str | None:
    if element is None:
        return None
    value = element.text or ""
    if len(value.encode("utf-8", "replace")) > PREFIX_BYTES_MAX:
        raise S3Error("InvalidRequest", f"The maximum size of a prefix is {PREFIX_BYTES_MAX}.")
    return value


def parse_tags(element: Element) -> list[tuple[str, str]]:
    """Return the tags inside a filter, also when one name occurs twice."""
    pairs = []
    for tag in element.findall("Tag"):
        parts = xml.children(tag, "Key Value")
        if len(parts) != 2:
            raise xml.malformed()
        pairs.append((parts["Key"].text or "", parts["Value"].text or ""))
    return pairs
