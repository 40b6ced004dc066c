"""Stores which features each S3 endpoint supports."""

from dataclasses import replace
from typing import Any

from django.db import transaction

from rs3gw.common import clock
from rs3gw.storage.core.capabilities import Capabilities
from rs3gw.storage.models import EndpointCapabilities

OPAQUE_BUCKETS_MAX = 1000


def read(endpoint: str) -> Capabilities:
    row = EndpointCapabilities.objects.filter(endpoint=endpoint).first()
    return Capabilities() if row is None else row.capabilities()


def record_opaque_etags(endpoint: str, bucket: str) -> Capabilities:
    """Record that a bucket's entity tags are not MD5 hashes; return all capabilities."""
    known = read(endpoint)
    if bucket in known.opaque_tag_buckets:
        return known
    buckets = (*known.opaque_tag_buckets, bucket)
    return update_capabilities(endpoint, opaque_tag_buckets=buckets[-OPAQUE_BUCKETS_MAX:])


def update_capabilities(endpoint: str, **changes: Any) -> Capabilities:
    """Record some capabilities of an endpoint, and return all of them."""
    now = clock.utcnow()
    with transaction.atomic():
        rows = EndpointCapabilities.objects.select_for_update()
        row, _ = rows.get_or_create(endpoint=endpoint, defaults={"found_at": now})
        known = replace(row.capabilities(), **changes)
        row.found, row.found_at = known.to_json(), now
        row.save()
    return known
