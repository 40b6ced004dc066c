"""Decides where a website redirects a request."""

from string import punctuation
from urllib.parse import quote

from rs3gw.s3.websites.core.website_xml import RoutingRule, Website

_PATH_SAFE = "/!$&'()*+,;=:@"


def find_rule(site: Website, key: str, error_status: int | None = None) -> RoutingRule | None:
    """Return the first rule that applies before a key is read, or after that has failed."""
    rules = (RoutingRule(site.redirect_all),) if site.redirect_all else site.rules
    for rule in rules:
        if rule.error_status == error_status and key.startswith(rule.prefix or ""):
            return rule
    return None


def rule_location(rule: RoutingRule, *, scheme: str, host: str, key: str, query: str) -> str:
    """Return a rule's URL for a request. Replacements may contain `?` and `#`, as at Amazon."""
    redirect = rule.redirect
    if redirect.key is not None:
        path = redirect.key
    elif redirect.prefix is not None:
        path = redirect.prefix + quote(key.removeprefix(rule.prefix or ""), safe=_PATH_SAFE)
    else:
        path = quote(key, safe=_PATH_SAFE)
    if query and redirect.key is None and "?" not in path:
        path += f"?{query}"
    url = f"{redirect.protocol or scheme}://{redirect.host or host}/{path}"
    return quote(url, safe=punctuation)


def folder_location(key: str) -> str:
    # Browsers would take what follows two slashes for a host.
    return f"/{quote(key[0], safe='')}{quote(key[1:], safe=_PATH_SAFE)}/"


def object_location(stored: str) -> str:
    """Return the URL in an `x-amz-website-redirect-location`; "" if Amazon would refuse it."""
    is_valid = stored.startswith(("/", "http://", "https://"))
    return quote(stored, safe=punctuation) if is_valid else ""
