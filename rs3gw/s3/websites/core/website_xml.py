"""Parses and writes S3's WebsiteConfiguration."""

import re
from dataclasses import dataclass
from xml.etree.ElementTree import Element

from rs3gw.s3.core import xml
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.name_checks import KEY_BYTES_MAX

RULES_MAX = 50
_REDIRECT_CODES = ("301", "302", "303", "304", "305", "307", "308")
# Amazon also accepts a port and a path.
_HOST_NAME = re.compile(r"([\w.-]+|\[[0-9a-fA-F:]+\])(:\d{1,5})?(/[!-~]*)?", re.ASCII)


@dataclass(frozen=True, slots=True)
class Redirect:
    """Where a visitor is sent. None keeps that part of the request; "" removes it."""

    host: str | None = None
    protocol: str | None = None
    status: int | None = None
    prefix: str | None = None
    key: str | None = None


@dataclass(frozen=True, slots=True)
class RoutingRule:
    redirect: Redirect
    prefix: str | None = None
    error_status: int | None = None


@dataclass(frozen=True, slots=True)
class Website:
    """Has either `redirect_all` alone, or an `index`."""

    index: str = ""
    error_key: str = ""
    rules: tuple[RoutingRule, ...] = ()
    redirect_all: Redirect | None = None

    def error_keys(self) -> list[str]:
        """Return the keys to try for the error document, which people also write as a path."""
        as_path = self.error_key.removeprefix("./").lstrip("/")
        return list(filter(None, dict.fromkeys((self.error_key, as_path))))


def parse_website(document: bytes | str) -> Website:
    root = xml.parse(document.encode() if isinstance(document, str) else document)
    xml.expect_root(root, "WebsiteConfiguration")
    parts = xml.children(root, "IndexDocument ErrorDocument RoutingRules RedirectAllRequestsTo")
    if "RedirectAllRequestsTo" in parts:
        if len(parts) > 1:
            raise S3Error(
                "InvalidArgument",
                "RedirectAllRequestsTo cannot be provided in conjunction with other Routing Rules.",
            )
        texts = _texts(parts["RedirectAllRequestsTo"], "HostName Protocol")
        if "HostName" not in texts:
            raise xml.malformed()
        return Website(redirect_all=_parse_redirect(texts))
    index = _texts(parts.get("IndexDocument"), "Suffix").get("Suffix", "")
    if not index or "/" in index:
        raise S3Error(
            "InvalidArgument", "The index document must be a name without a slash, like index.html."
        )
    error_key = _texts(parts.get("ErrorDocument"), "Key").get("Key", "")
    if "ErrorDocument" in parts and not error_key:
        raise S3Error("InvalidArgument", "The ErrorDocument needs a Key.")
    rules = _parse_rules(parts["RoutingRules"]) if "RoutingRules" in parts else ()
    return Website(index, error_key, rules)


def _texts(element: Element | None, names: str) -> dict[str, str]:
    children = {} if element is None else xml.children(element, names)
    for name, child in children.items():
        if len(child):
            raise xml.malformed()
        if len((child.text or "").encode()) > KEY_BYTES_MAX:
            raise S3Error("InvalidArgument", f"{name} may have at most {KEY_BYTES_MAX} bytes.")
    return {name: child.text or "" for name, child in children.items()}


def _parse_rules(element: Element) -> tuple[RoutingRule, ...]:
    if not xml.children(element, "RoutingRule", repeated=["RoutingRule"]):
        raise xml.malformed()
    if len(element) > RULES_MAX:
        raise S3Error("InvalidRequest", f"A website may have at most {RULES_MAX} routing rules.")
    return tuple(map(_parse_rule, element))


def _parse_rule(element: Element) -> RoutingRule:
    parts = xml.children(element, "Condition Redirect")
    if "Redirect" not in parts:
        raise xml.malformed()
    condition = _texts(parts.get("Condition"), "KeyPrefixEquals HttpErrorCodeReturnedEquals")
    redirect = _texts(
        parts["Redirect"], "HostName Protocol HttpRedirectCode ReplaceKeyPrefixWith ReplaceKeyWith"
    )
    if not redirect or ("Condition" in parts and not condition):
        raise S3Error("InvalidRequest", "A Condition or a Redirect must not be empty.")
    status = condition.get("HttpErrorCodeReturnedEquals")
    if status is not None and not re.fullmatch("[45][0-9][0-9]", status):
        raise S3Error("InvalidRequest", "HttpErrorCodeReturnedEquals must be from 400 to 599.")
    return RoutingRule(
        _parse_redirect(redirect), condition.get("KeyPrefixEquals"), int(status) if status else None
    )


def _parse_redirect(texts: dict[str, str]) -> Redirect:
    host, protocol, status = map(texts.get, ("HostName", "Protocol", "HttpRedirectCode"))
    prefix, key = texts.get("ReplaceKeyPrefixWith"), texts.get("ReplaceKeyWith")
    if host is not None and not _HOST_NAME.fullmatch(host):
        raise S3Error("InvalidRequest", "HostName must be a name such as www.example.com.")
    if protocol not in (None, "http", "https"):
        raise S3Error("InvalidRequest", "Protocol must be http or https.")
    if status not in (None, *_REDIRECT_CODES):
        codes = ", ".join(_REDIRECT_CODES)
        raise S3Error("InvalidRequest", f"HttpRedirectCode must be one of {codes}.")
    if prefix is not None and key is not None:
        raise S3Error("InvalidRequest", "Give ReplaceKeyPrefixWith or ReplaceKeyWith, not both.")
    return Redirect(host, protocol, int(status) if status else None, prefix, key)


def website_xml(site: Website) -> bytes:
    return xml.document(
        "WebsiteConfiguration",
        xml.element("RedirectAllRequestsTo", _redirect_tags(site.redirect_all or Redirect())),
        xml.element("IndexDocument", xml.tags(Suffix=site.index or None)),
        xml.element("ErrorDocument", xml.tags(Key=site.error_key or None)),
        xml.element("RoutingRules", *map(_rule_element, site.rules)),
    )


def _rule_element(rule: RoutingRule) -> str:
    condition = xml.tags(HttpErrorCodeReturnedEquals=rule.error_status, KeyPrefixEquals=rule.prefix)
    return xml.element(
        "RoutingRule",
        xml.element("Condition", condition),
        xml.element("Redirect", _redirect_tags(rule.redirect)),
    )


def _redirect_tags(redirect: Redirect) -> str:
    return xml.tags(
        HostName=redirect.host,
        HttpRedirectCode=redirect.status,
        Protocol=redirect.protocol,
        ReplaceKeyPrefixWith=redirect.prefix,
        ReplaceKeyWith=redirect.key,
    )
