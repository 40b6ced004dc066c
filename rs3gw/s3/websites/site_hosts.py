"""Finds the website that a host name belongs to.

Every request asks. For IP addresses and the names in the node's settings, no database is read.
"""

import json
import socket
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache

from django.conf import settings
from django.core.signals import setting_changed
from django.db import DatabaseError
from django.dispatch import receiver

from replication.log import bucket_state, registers
from rs3gw.common import process_state
from rs3gw.common.cache import cached
from rs3gw.s3 import bucket_settings
from rs3gw.s3.websites.core.host_names import NodeNames, name_of
from rs3gw.storage import selectors
from rs3gw.storage.models import Bucket

SETTING = "website_domain"
_last_read: dict[str, Mapping[str, list[str]]] = process_state.resettable({})


def is_site(host: str, *, may_query: bool = True) -> bool:
    """Return whether a host is a website's, even if its bucket is unpublished or deleted."""
    bucket, domain = _classify(host)
    if not domain:
        return bool(bucket)
    if may_query:
        try:
            return domain in _assignments(SETTING)
        except DatabaseError:
            # Health checks must answer without the database.
            pass
    return domain in _last_read.get(SETTING, ())


def bucket_name_at(host: str) -> str:
    """Return the name of the bucket whose site a host shows; "" for none."""
    bucket, domain = _classify(host)
    return _holder_of(domain) if domain else bucket


def domain_of(bucket: Bucket) -> str:
    return _parse_domain(bucket_settings.for_bucket(bucket).texts.get(SETTING, "{}"))


def hosts_of(bucket: Bucket) -> list[str]:
    """Return the names at which this node serves a bucket's site."""
    names = (domain_of(bucket), f"{bucket.name}.{settings.RS3GW_WEBSITE_DOMAIN}")
    return [name for name in names if name[-1:] != "." and bucket_name_at(name) == bucket.name]


def node_names() -> NodeNames:
    own = (
        settings.RS3GW_PUBLIC_URL,
        settings.RS3GW_BIND_ADDR,
        settings.RS3GW_CLUSTER_ADVERTISE_ADDR,
        socket.gethostname(),
        *settings.ALLOWED_HOSTS,
        *settings.CSRF_TRUSTED_ORIGINS,
    )
    return NodeNames(
        frozenset(map(name_of, own)), settings.RS3GW_S3_DOMAIN, settings.RS3GW_WEBSITE_DOMAIN
    )


@lru_cache(maxsize=256)
def _classify(host: str) -> tuple[str, str]:
    """Return the bucket that a host names, and the domain that a bucket may have; "" for none."""
    names, name = node_names(), name_of(host)
    return names.bucket_of(name), name if names.can_assign(name) else ""


@receiver(setting_changed)
@process_state.on_reset
def _forget_hosts(**_: object) -> None:
    _classify.cache_clear()


@cached
def _assignments(setting: str) -> Mapping[str, list[str]]:
    """Return the incarnations of the buckets that got each domain, the earliest first."""
    found: dict[str, list[str]] = {}
    for one in registers.BUCKET_SETTINGS.current(name=setting):
        if value := one.value:
            found.setdefault(_parse_domain(value.get("text", "")), []).append(one.part)
    _last_read[setting] = found
    return found


@cached
def _holder_of(domain: str) -> str:
    for incarnation in _assignments(SETTING).get(domain, ()):
        if row := selectors.find_exact_incarnation(incarnation):
            bucket: Bucket = bucket_state.primary_row(row)
            if bucket.state in selectors.SERVED_STATES and domain_of(bucket) == domain:
                return str(bucket.name)
    return ""


def _parse_domain(text: str) -> str:
    # Another region wrote it, perhaps, and a bad value must not fail every request here.
    with suppress(ValueError, LookupError, TypeError, RecursionError):
        return str(json.loads(text)["domain"])
    return ""
