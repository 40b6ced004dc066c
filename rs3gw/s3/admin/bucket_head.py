"""The line at the top of a bucket's pages: its size, its endpoint, and whether it is public."""

from typing import Any

from django.http import HttpRequest

from rs3gw.common.web.own_urls import public_url
from rs3gw.s3.lifecycle.version_groups import days_versions_are_kept
from rs3gw.s3.setting_handlers.public_access_block_setting import is_bucket_public
from rs3gw.storage import usage
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import usage_of


def head_of(request: HttpRequest, bucket: Bucket) -> dict[str, Any]:
    """Return `head` for `s3/_bucket_head.html`."""
    is_counted = usage.is_exact() or usage_of(bucket)
    return {
        "held": usage.of_bucket(bucket).amount if is_counted else None,
        "kept_days": days_versions_are_kept(bucket),
        "endpoint": public_url(request),
        "is_public": is_bucket_public(bucket),
    }
