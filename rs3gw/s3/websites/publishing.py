"""What publishing a site needs, and the addresses that it gets."""

from urllib.parse import urlsplit

from django.conf import settings

from cluster import conf, selectors
from rs3gw.people import current_login
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.websites import site_hosts
from rs3gw.s3.websites.core.host_names import name_of
from rs3gw.storage.models import Bucket


def check_domain(bucket: Bucket, domain: str) -> None:
    """Refuse a domain that a node or another bucket uses."""
    urls = [_browser_url(), *(node.s3_url for node in selectors.registered_members())]
    if not site_hosts.node_names().can_assign(domain) or domain in map(name_of, urls):
        raise S3Error(
            "InvalidArgument",
            f"{domain} is a node's name, or part of RS3GW_S3_DOMAIN or RS3GW_WEBSITE_DOMAIN. "
            "Choose another domain.",
        )
    if (holder := site_hosts.bucket_name_at(domain)) not in ("", bucket.name):
        raise S3Error(
            "InvalidArgument", f"{domain} belongs to the bucket {holder}. Remove it there first."
        )


def site_urls(bucket: Bucket) -> list[str]:
    """Return the addresses of a site, with the scheme and port of the admin."""
    admin = urlsplit(settings.RS3GW_PUBLIC_URL or _browser_url())
    port = f":{admin.port}" if admin.port else ""
    return [f"{admin.scheme}://{host}{port}/" for host in site_hosts.hosts_of(bucket)]


def _browser_url() -> str:
    request = current_login.http_request()
    host = request.META.get("HTTP_HOST") if request else None
    return f"{request.scheme}://{host}" if request and host else conf.s3_url()
