"""What the owners of buckets see through S3. An object is known by its ETag: no two are equal."""

import json
from dataclasses import dataclass, field

from rs3gw.s3.core.xml import parse
from rs3gw.storage.models import Bucket
from tests.property.regions.sites import NAMES, key_of


@dataclass(frozen=True)
class Version:
    key: str
    version_id: str
    is_retained: bool = False
    is_held: bool = False


@dataclass
class Seen:
    """A bucket. `policy` is the Sid of its only statement; `markers` has keys by version id."""

    owner: str
    policy: str = ""
    versions: dict[str, Version] = field(default_factory=dict)
    markers: dict[str, str] = field(default_factory=dict)


def buckets_of(site, ever_locked):
    """Return the buckets of a site by region and name. Only `ever_locked` can have a lock."""
    with site.entered():
        rows = Bucket.objects.exclude(state="deleted").filter(alias_of=None)
        return {
            (site.region, name): _bucket(site, name, owner, ever_locked)
            for name, owner in rows.values_list("name", "owner")
        }


def _bucket(site, name, owner, ever_locked):
    assert name in NAMES, f"owner: a bucket of {owner} is now called {name}"
    seen = Seen(owner)
    listing = site.s3(key_of(owner), "GET", f"/{name}", {"versions": ""})
    assert listing.status == 200, f"access: {owner} cannot list its bucket {name}: {listing.body}"
    found = parse(listing.body)
    for row in found.findall("DeleteMarker"):
        seen.markers[row.findtext("VersionId")] = row.findtext("Key")
    for row in found.findall("Version"):
        key, version_id, etag = (row.findtext(one) for one in ("Key", "VersionId", "ETag"))
        etag, headers = etag.strip('"'), {}
        if etag in ever_locked:
            query = {"versionId": version_id}
            headers = site.s3(key_of(owner), "HEAD", f"/{name}/{key}", query).headers
        is_retained = headers.get("x-amz-object-lock-mode") == "COMPLIANCE"
        is_held = headers.get("x-amz-object-lock-legal-hold") == "ON"
        seen.versions[etag] = Version(key, version_id, is_retained, is_held)
    policy = site.s3(key_of(owner), "GET", f"/{name}", {"policy": ""})
    if policy.status == 200:
        seen.policy = json.loads(policy.body)["Statement"][0]["Sid"]
    return seen
