"""What is shown with a new access key, so that it can be used at once."""

from typing import Any

from django.conf import settings
from django.http import HttpRequest

from rs3gw.common.web.own_urls import public_url
from rs3gw.s3.accounts.core.client_lines import lines_to_paste


def for_rest(request: HttpRequest, key_id: str, secret: str) -> dict[str, Any]:
    endpoint = public_url(request)
    region = settings.RS3GW_REGION
    lines = lines_to_paste(endpoint=endpoint, region=region, key_id=key_id, secret=secret)
    return {"endpoint": endpoint, "clients": lines}


def for_page(request: HttpRequest, key_id: str, secret: str) -> list[tuple[str, str]]:
    details = for_rest(request, key_id, secret)
    return [
        ("Access key ID", key_id),
        ("Secret access key", secret),
        ("Endpoint", details["endpoint"]),
        *((f"For {client}", lines) for client, lines in details["clients"].items()),
    ]
