"""CORS rules of a bucket: their XML, and which rule allows a request of another origin."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import Any
from xml.etree.ElementTree import Element

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error

RULES_MAX = 100
DOCUMENT_BYTES_MAX = 64 * 1024
ID_CHARS_MAX = 255
MAX_AGE_SECONDS_MAX = 2**31 - 1
METHODS = frozenset({"GET", "PUT", "POST", "DELETE", "HEAD"})
WILDCARD = "*"
VARY = "Origin, Access-Control-Request-Headers, Access-Control-Request-Method"
# A path, a capital letter, a default port, or neither a scheme nor a wildcard.
_NEVER_SENT = re.compile(
    r"(?<![:/])/|^https?://.*[A-Z]|^https://.*:443$|^http://.*:80$|^(?!null$|.*://|.*\*)"
)
_ELEMENTS = {
    "AllowedOrigin": "origins",
    "AllowedMethod": "methods",
    "AllowedHeader": "headers",
    "ExposeHeader": "exposed",
}


@dataclass(frozen=True, slots=True, kw_only=True)
class CorsRule:
    """One rule; origins and headers may each contain one `*`."""

    origins: tuple[str, ...]
    methods: tuple[str, ...]
    headers: tuple[str, ...] = ()
    exposed: tuple[str, ...] = ()
    rule_id: str = ""
    max_age_seconds: int | None = None


def parse_cors(body: bytes) -> tuple[CorsRule, ...]:
    if len(body) > DOCUMENT_BYTES_MAX:
        raise S3Error("EntityTooLarge", "A CORS configuration has at most 64 KiB.")
    root = xml.parse(body)
    elements = root.findall("CORSRule")
    if root.tag != "CORSConfiguration" or not elements or len(elements) != len(root):
        raise xml.malformed()
    if len(elements) > RULES_MAX:
        raise S3Error(
            "InvalidRequest",
            f"The number of CORS rules should not exceed allowed limit of {RULES_MAX} rules.",
        )
    return tuple(_parse_rule(element) for element in elements)


def _parse_rule(element: Element) -> CorsRule:
    if {child.tag for child in element} - {*_ELEMENTS, "ID", "MaxAgeSeconds"}:
        raise xml.malformed()
    rule = CorsRule(
        rule_id=element.findtext("ID") or "",
        max_age_seconds=_max_age(element.findtext("MaxAgeSeconds")),
        **{field: _child_texts(element, name) for name, field in _ELEMENTS.items()},
    )
    if not rule.origins or not rule.methods:
        raise xml.malformed()
    _validate_rule(rule)
    return rule


def _child_texts(element: Element, name: str) -> tuple[str, ...]:
    return tuple((child.text or "").strip() for child in element.findall(name))


def _max_age(text: str | None) -> int | None:
    if text is None:
        return None
    digits = text.strip()
    if not (digits.isascii() and digits.isdigit() and len(digits) <= 10):
        raise xml.malformed()
    return min(int(digits), MAX_AGE_SECONDS_MAX)


def _validate_rule(rule: CorsRule) -> None:
    for method in rule.methods:
        if method not in METHODS:
            raise S3Error(
                "InvalidRequest",
                "Found unsupported HTTP method in CORS config. Unsupported method is "
                f"{method[:100]}",
            )
    for name, values in (("AllowedOrigin", rule.origins), ("AllowedHeader", rule.headers)):
        for value in values:
            if value.count(WILDCARD) > 1:
                raise S3Error(
                    "InvalidRequest", f'{name} "{value[:100]}" can not have more than one wildcard.'
                )
    if any(WILDCARD in name for name in rule.exposed):
        raise S3Error("InvalidRequest", "An ExposeHeader contains a wildcard; name each header.")
    # The names become a header, where a line break would start another one.
    if any(not name.isprintable() for name in rule.exposed):
        raise xml.malformed()
    if len(rule.rule_id) > ID_CHARS_MAX:
        raise S3Error("InvalidRequest", f"A rule's ID has at most {ID_CHARS_MAX} characters.")


def warnings(rules: Iterable[CorsRule]) -> list[str]:
    """Return a warning for each origin that is not written the way browsers send it."""
    return [
        f"No browser sends the origin {origin[:100]}. Write it like https://app.example.com: in "
        "lower case, without a path, a final slash or a default port."
        for origin in sorted({origin for rule in rules for origin in rule.origins})
        if _NEVER_SENT.search(origin)
    ]


def cors_xml(rules: Iterable[CorsRule]) -> bytes:
    return xml.document("CORSConfiguration", *(_rule_xml(rule) for rule in rules))


def _rule_xml(rule: CorsRule) -> str:
    parts = [xml.tag("ID", rule.rule_id)] if rule.rule_id else []
    for name, field in _ELEMENTS.items():
        parts += [xml.tag(name, value) for value in getattr(rule, field)]
    if rule.max_age_seconds is not None:
        parts.append(xml.tag("MaxAgeSeconds", rule.max_age_seconds))
    return xml.element("CORSRule", *parts)


def to_json(rules: Iterable[CorsRule]) -> list[dict[str, Any]]:
    """Return rules as JSON values, without the fields that are not set."""
    return [
        {
            name: list(value) if isinstance(value, tuple) else value
            for name in CorsRule.__slots__
            if (value := getattr(rule, name)) not in ((), "", None)
        }
        for rule in rules
    ]


def from_json(values: Iterable[Mapping[str, Any]]) -> tuple[CorsRule, ...]:
    return tuple(
        CorsRule(
            origins=tuple(value["origins"]),
            methods=tuple(value["methods"]),
            headers=tuple(value.get("headers", ())),
            exposed=tuple(value.get("exposed", ())),
            rule_id=str(value.get("rule_id", "")),
            max_age_seconds=value.get("max_age_seconds"),
        )
        for value in values
    )


def match_request(
    rules: Iterable[CorsRule], *, origin: str, method: str, request_headers: Sequence[str] = ()
) -> dict[str, str] | None:
    """Return the response headers of the first matching rule; None when no rule matches.

    Every one of `request_headers` must be allowed.
    """
    requested = [name.strip().lower() for name in request_headers if name.strip()]
    for rule in rules:
        allowed = next((text for text in rule.origins if _matches(text, origin)), None)
        patterns = [text.lower() for text in rule.headers]
        if (
            allowed is not None
            and method in rule.methods
            and all(any(_matches(text, name) for text in patterns) for name in requested)
        ):
            return _response_headers(rule, WILDCARD if allowed == WILDCARD else origin, requested)
    return None


def default_headers(
    patterns: Iterable[str],
    *,
    origin: str,
    request_headers: Sequence[str] = (),
    response_headers: Iterable[str] = (),
) -> dict[str, str] | None:
    """Return headers that allow an origin all methods and headers; None if no pattern matches."""
    requested = [name.strip().lower() for name in request_headers if name.strip()]
    # Not `fnmatch` alone: brackets are part of an IPv6 address.
    texts = (text.lower().rstrip("/").replace("[", "[[]") for text in patterns)
    if not origin or not any(fnmatchcase(origin.lower(), text) for text in texts):
        return None
    rule = CorsRule(origins=(), methods=tuple(sorted(METHODS)), exposed=tuple(response_headers))
    return _response_headers(rule, origin, requested)


def _response_headers(rule: CorsRule, origin: str, requested: Sequence[str]) -> dict[str, str]:
    headers = {
        "Access-Control-Allow-Origin": origin,
        "Access-Control-Allow-Methods": ", ".join(rule.methods),
        "Vary": VARY,
    }
    if origin != WILDCARD:
        headers["Access-Control-Allow-Credentials"] = "true"
    if requested:
        headers["Access-Control-Allow-Headers"] = ", ".join(requested)
    if rule.exposed:
        headers["Access-Control-Expose-Headers"] = ", ".join(rule.exposed)
    if rule.max_age_seconds is not None:
        headers["Access-Control-Max-Age"] = str(rule.max_age_seconds)
    return headers


def _matches(pattern: str, value: str) -> bool:
    """Return whether a value matches a pattern with at most one `*`."""
    before, wildcard, after = pattern.partition(WILDCARD)
    if not wildcard:
        return pattern == value
    is_long_enough = len(value) >= len(before) + len(after)
    return is_long_enough and value.startswith(before) and value.endswith(after)
