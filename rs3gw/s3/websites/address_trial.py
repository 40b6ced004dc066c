"""Fetches a website's address as a visitor would, within the limits that webhooks have."""

from http import HTTPStatus
from http.client import HTTPException, HTTPMessage
from typing import NamedTuple
from urllib.parse import SplitResult, urlsplit

from django.conf import settings

from cluster import conf
from cluster.errors import PeerUnreachable
from rs3gw.alerts import webhook
from rs3gw.common.connection_errors import failure_reason
from rs3gw.common.errors import Rs3gwError


class Trial(NamedTuple):
    text: str
    has_failed: bool = False


def try_address(url: str) -> Trial:
    """Say what a visitor gets. No redirect is followed, and only a status is passed on."""
    parts = urlsplit(url)
    untried = Trial(f"This server may not fetch {url}. Open it to see whether it works.")
    # The port may come from a Host header, which anybody can choose.
    own_ports = (urlsplit(one).port for one in (settings.RS3GW_PUBLIC_URL, conf.s3_url()))
    if parts.port not in (None, *own_ports):
        return untried
    try:
        problem = _problem_in_response(*_fetch(parts))
    except PeerUnreachable:
        problem = f"{parts.hostname} is not in DNS. Ask an admin to point that name at the nodes."
    except Rs3gwError:
        return untried
    except (OSError, HTTPException) as error:
        reason = failure_reason(error) if isinstance(error, OSError) else "it does not speak HTTP"
        problem = f"{reason}. Ask an admin to check DNS, the proxy and the certificate."
    if problem:
        return Trial(f"Fetching {url} failed: {problem}", has_failed=True)
    return Trial(f"Fetched {url}: the site answers.")


def _fetch(url: SplitResult) -> tuple[int, HTTPMessage]:
    host, is_secure = url.hostname or "", url.scheme == "https"
    # Browsers resolve these names themselves; many resolvers do not know them.
    host = "localhost" if host.endswith(".localhost") else host
    port = url.port or (443 if is_secure else 80)
    with webhook.connect(host, port, is_secure=is_secure) as connection:
        headers = {"Host": url.netloc, "Connection": "close"}
        with connection.exchange("HEAD", "/", None, headers) as response:
            return response.status, response.headers


def _problem_in_response(status: int, headers: HTTPMessage) -> str:
    # S3 and websites both name the request; only S3 also names the node.
    if "x-amz-request-id" not in headers or "x-amz-id-2" in headers:
        return (
            f"something else answers there, with status {status}. Ask an admin to check DNS, and "
            "that the proxy passes on the Host header."
        )
    return f"visitors get status {status}." if status >= HTTPStatus.BAD_REQUEST else ""
