"""Parses the settings of the S3 endpoint that stores a node's large bodies."""

import re
from dataclasses import dataclass, field

from rs3gw.common.errors import SettingError

URL = "RS3GW_BODY_STORE_URL"
_URL = re.compile(r"s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])((?:/[A-Za-z0-9_-][A-Za-z0-9._-]*)*)/?")


@dataclass(frozen=True, slots=True, kw_only=True)
class BodyEndpoint:
    """Address and credentials of the bucket for bodies.

    Attributes:
        bucket: Name of the bucket, which exists.
        prefix: The key prefix of all objects there: "", or a path that ends in a slash.
        url: `http(s)://host:port` of the endpoint; "" for that of AWS in its region.
        signing_region: Region name that goes into signatures.
    """

    bucket: str
    prefix: str = ""
    url: str = ""
    signing_region: str = "us-east-1"
    access_key: str = field(repr=False)
    secret_key: str = field(repr=False)


def body_endpoint(
    place: str, *, url: str, signing_region: str, access_key: str, secret_key: str, is_needed: bool
) -> BodyEndpoint | None:
    """Parse `s3://bucket/prefix`; None for "", unless the endpoint `is_needed`.

    Raises:
        SettingError: It cannot be used, or something is missing.
    """
    if not place:
        if is_needed:
            raise SettingError(URL, "", "RS3GW_BODY_STORE=s3 needs it: s3://bucket/prefix")
        return None
    match = _URL.fullmatch(place)
    if match is None:
        raise SettingError(URL, place, "it must be s3://bucket or s3://bucket/prefix")
    keys = {"ACCESS_KEY": access_key, "SECRET_KEY": secret_key}
    for name in [name for name, key in keys.items() if not key]:
        raise SettingError(f"RS3GW_BODY_STORE_{name}", "", f"{URL} needs it")
    return BodyEndpoint(
        bucket=match[1],
        prefix=f"{match[2].strip('/')}/".lstrip("/"),
        url=url,
        signing_region=signing_region,
        access_key=access_key,
        secret_key=secret_key,
    )
