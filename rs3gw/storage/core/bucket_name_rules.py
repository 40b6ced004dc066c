"""Bucket name rules: those of S3, and the names reserved for this server's own pages."""

import re
from datetime import UTC, datetime

from rs3gw.common.pasted_text import name_invisible

RESERVED_NAMES = frozenset({"admin", "api", "metrics", "healthz", "static"})
# Has what a mirror's deletes have removed. The name is invalid, so no client or region can use it.
INTERNAL_BUCKET = "(kept deletes)"
# Amazon reserves these for access points and special buckets, and SDKs treat them so.
AMAZON_PREFIXES = ("xn--", "sthree-", "amzn-s3-demo-")
AMAZON_SUFFIXES = ("-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3")
_LABELS = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*")
PAST_MARK = "--at-"
_PAST = re.compile(rf"(.+){PAST_MARK}([0-9]{{8}})-([0-9]{{4}}|[0-9]{{6}})")
_ADDRESS = re.compile(r"\d+\.\d+\.\d+\.\d+")


def check_bucket_name(name: str) -> str:
    """Return why a bucket name is invalid; "" if it is valid."""
    if not 3 <= len(name) <= 63:
        return name_invisible("A bucket name has 3 to 63 characters.", name)
    if not _LABELS.fullmatch(name):
        return name_invisible(
            "A bucket name is made of lower-case letters, digits, hyphens and single dots, and "
            "begins and ends with a letter or digit.",
            name,
        )
    if _ADDRESS.fullmatch(name):
        return "A bucket name cannot look like an IP address."
    if name in RESERVED_NAMES:
        return f"The name {name} is used by this server itself."
    return ""


def check_new_bucket_name(name: str) -> str:
    """Return why a new bucket cannot have a name, "" when it can.

    An existing bucket keeps its name, even if that name was reserved later.
    """
    for prefix in AMAZON_PREFIXES:
        if name.startswith(prefix):
            return f"Names that begin with {prefix} are reserved. Choose another name."
    for suffix in AMAZON_SUFFIXES:
        if name.endswith(suffix):
            return f"Names that end with {suffix} are reserved. Choose another name."
    if _PAST.fullmatch(name):
        return (
            "Names of this form are reserved for read-only views of a bucket at a past time. "
            "Choose another name."
        )
    return check_bucket_name(name)


def point_in_time_name(name: str, moment: datetime) -> str:
    """Return the name under which S3 clients read a bucket as it was at a time in UTC."""
    return f"{name}{PAST_MARK}{moment:%Y%m%d-%H%M%S}".removesuffix("00")


def parse_point_in_time_name(name: str) -> tuple[str, datetime] | None:
    """Return bucket and time of a `point_in_time_name`; raise `ValueError` for an invalid time."""
    match = _PAST.fullmatch(name)
    if match is None:
        return None
    return match[1], datetime.fromisoformat(f"{match[2]}T{match[3]}").replace(tzinfo=UTC)
