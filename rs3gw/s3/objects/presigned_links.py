"""Create presigned links to one object."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from django.conf import settings
from django.db.models import F

from rs3gw.common import clock
from rs3gw.common.logs import audit_trail
from rs3gw.people import current_login
from rs3gw.s3.accounts import link_sources, personal_keys
from rs3gw.s3.accounts.access_keys import decrypt_secret, usable_keys
from rs3gw.s3.core.errors import S3Error
from rs3gw.s3.core.presigned_urls import Signer, presigned_url
from rs3gw.s3.member_access import current_actor
from rs3gw.s3.models import AccessKey
from rs3gw.storage.models import Bucket

_OPERATIONS = {"GET": "GetObject", "HEAD": "HeadObject", "DELETE": "DeleteObject"}


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkRequest:
    """What a link allows.

    Attributes:
        expires_seconds: 1 to 604,800.
        query: Further parameters of S3, such as `versionId`.
        access_key_id: The key that signs; None for a key of the bucket's owner, or of the member.
    """

    key: str
    method: str = "GET"
    expires_seconds: int = 3600
    query: Mapping[str, str] = field(default_factory=dict)
    access_key_id: str | None = None


@dataclass(frozen=True, slots=True)
class Link:
    """A presigned URL, when it expires, and the access key that signed it."""

    url: str
    expires_at: datetime
    access_key_id: str


def make_link(bucket: Bucket, spec: LinkRequest, *, endpoint: str) -> Link:
    """Sign a link to one object, for use at the endpoint `http://host:port`."""
    if (actor := current_actor()).member_id:
        # S3 decides again whenever the link is used.
        operation = None if "uploadId" in spec.query else _OPERATIONS.get(spec.method)
        actor.require(bucket, operation or "PutObject", spec.key, spec.query.get("versionId"))
        key = personal_keys.key_for_links(current_login.person(), bucket.owner, spec.access_key_id)
    else:
        key = _signing_key(bucket, spec.access_key_id)
    now, seconds = clock.utcnow(), spec.expires_seconds
    for ends_at in filter(None, (current_login.ends_at(), key.ends_at)):
        seconds = min(seconds, max(1, int((ends_at - now).total_seconds())))
    url = presigned_url(
        signer=Signer(key.access_key_id, decrypt_secret(key), settings.RS3GW_REGION, endpoint),
        method=spec.method,
        path=f"/{bucket.name}/{spec.key}",
        amz_date=now.strftime("%Y%m%dT%H%M%SZ"),
        expires_seconds=seconds,
        query={**spec.query, **link_sources.for_new_link()},
    )
    expires_at = now + timedelta(seconds=seconds)
    # An upload has many links for parts; only the one that starts it is logged.
    if "uploadId" not in spec.query:
        allowed = {"method": spec.method, "expires_at": expires_at.isoformat(timespec="seconds")}
        audit_trail.record_change("link", f"{bucket.name}/{spec.key}", None, allowed)
    return Link(url, expires_at, key.access_key_id)


def can_sign(bucket: Bucket) -> bool:
    if current_actor().member_id:
        return True
    return usable_keys().filter(owner=bucket.owner, policy="").exists()


def _signing_key(bucket: Bucket, access_key_id: str | None) -> AccessKey:
    keys = usable_keys()
    if access_key_id is None:
        # A link ends with its key, so one that is being replaced comes last.
        keys = keys.order_by(F("ends_at").desc(nulls_first=True), "created_at")
        key = keys.filter(owner=bucket.owner, policy="").first()
    else:
        key = keys.filter(access_key_id=access_key_id).first()
    if key is None:
        raise S3Error(
            "InvalidArgument",
            f"Specify an enabled access key, or create one for {bucket.owner}, who owns the "
            "bucket.",
        )
    return key
