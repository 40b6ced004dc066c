"""Decides which host names can belong to websites."""

import re
from dataclasses import dataclass

# At least two labels, and not an IP address.
_DOMAIN = re.compile(r"((?!-)[a-z0-9-]{1,63}(?<!-)\.)+[a-z][a-z0-9-]{0,62}(?<!-)")
DOMAIN_CHARS_MAX = 253


def name_of(host: str) -> str:
    """Return the name in a Host header or a URL, in lower case and without port or final dot."""
    authority = host.split("://", 1)[-1].partition("/")[0]
    return authority.partition(":")[0].strip().rstrip(".").lower()


def is_domain(name: str) -> bool:
    return len(name) <= DOMAIN_CHARS_MAX and bool(_DOMAIN.fullmatch(name))


@dataclass(frozen=True, slots=True)
class NodeNames:
    """The names in a node's settings; `own` are those of its admin and its S3 endpoint."""

    own: frozenset[str]
    s3_domain: str
    website_domain: str

    def bucket_of(self, name: str) -> str:
        """Return the bucket in a name below the website domain; "" for other names."""
        if name in self.own or not _is_within(name, self.website_domain):
            return ""
        # If one domain contains the other, the longer one counts.
        if _is_within(name, self.s3_domain) and len(self.s3_domain) >= len(self.website_domain):
            return ""
        return name.removesuffix(self.website_domain).removesuffix(".")

    def can_assign(self, name: str) -> bool:
        """Return whether a name can be a bucket's own domain."""
        is_reserved = _is_within(name, self.s3_domain) or _is_within(name, self.website_domain)
        return is_domain(name) and name not in self.own and not is_reserved


def _is_within(name: str, domain: str) -> bool:
    return bool(domain) and f".{name}".endswith(f".{domain}")
