"""Which host names are buckets, and which are this node."""

from collections.abc import Callable, Mapping

from django.conf import settings

from rs3gw.s3.core.operation_routing import bucket_of_host, hostname_of

CHECK_KEY = "Check your secret access key and signing method."
_PROXY_FIX = (
    "let it pass on the Host header unchanged (in nginx: proxy_set_header Host $http_host;)"
)


def virtual_host_domain(host: str) -> str:
    """Return the domain of virtual-hosted buckets; "" when the host is a name of this node."""
    domain: str = settings.RS3GW_S3_DOMAIN
    return "" if domain and hostname_of(host) in _admin_hosts() else domain


def bucket_from_host(host: str) -> str:
    """Return the bucket that a Host header names, so that the path is the key; "" for none."""
    return bucket_of_host(host, virtual_host_domain(host)) if settings.RS3GW_S3_DOMAIN else ""


def _admin_hosts() -> frozenset[str]:
    """Return the host names of the admin, which may be subdomains of the buckets' domain."""
    public = settings.RS3GW_PUBLIC_URL.partition("://")[2].partition("/")[0]
    hosts = (public, settings.RS3GW_BIND_ADDR, settings.RS3GW_CLUSTER_ADVERTISE_ADDR)
    return frozenset(map(hostname_of, (*hosts, *settings.ALLOWED_HOSTS)))


def signature_advice(headers: Mapping[str, str], is_signed_for: Callable[[str], bool]) -> str:
    """Return advice for the sender of a wrong signature.

    Args:
        is_signed_for: Whether the signature would be right for another host.
    """
    host = headers.get("host", "")
    for other in sorted(_possible_original_hosts(headers) - {host}):
        if is_signed_for(other):
            return (
                f"The request was signed for the host {other}, and a proxy in front of this node "
                f"changed that to {host}: {_PROXY_FIX}."
            )
    return (
        f"{CHECK_KEY} If you asked for a host other than {host}, a proxy in front of this node "
        f"changed it: {_PROXY_FIX}."
    )


def _possible_original_hosts(headers: Mapping[str, str]) -> set[str]:
    """Return the hosts that a client may have asked a proxy for."""
    forwarded = headers.get("x-forwarded-host", "").rpartition(",")[2].strip()
    public = settings.RS3GW_PUBLIC_URL.partition("://")[2].partition("/")[0]
    hosts = {forwarded, public, settings.RS3GW_S3_DOMAIN, headers.get("host", "")} - {""}
    port = headers.get("x-forwarded-port", "")
    return hosts | {f"{name}:{port}" for name in hosts if port}
