"""What the owners of buckets see through S3. An object is known by its ETag: no two are equal."""

import json
from dataclasses import dataclass, field
from unittest import mock

from rs3gw.s3 import imported_objects
from rs3gw.s3.core.xml import parse
from rs3gw.storage import listing as stored_listing
from rs3gw.storage.models import Bucket
from tests.simulation.regions.sites import NAMES, key_of


@dataclass(frozen=True)
class Version:
    etag: str
    key: str
    version_id: str
    is_retained: bool = False
    is_held: bool = False


@dataclass
class Seen:
    """A bucket. `policy` is the Sid of its only statement.

    `versions` is by ETag and key; `markers` has the version id and key of each delete marker.
    """

    owner: str
    is_versioned: bool = False
    policy: str = ""
    versions: dict[tuple[str, str], Version] = field(default_factory=dict)
    markers: set[tuple[str, str]] = field(default_factory=set)

    @property
    def etags(self):
        return {etag for etag, _ in self.versions}


def buckets_of(site, ever_locked):
    """Return the buckets of a site by region and name. Only `ever_locked` can have a lock."""
    with site.entered():
        rows = Bucket.objects.exclude(state__in=["deleted", "internal"]).filter(alias_of=None)
        return {
            (site.region, name): _read(site, name, Seen(owner, bool(versioning)), ever_locked)
            for name, owner, versioning in rows.values_list("name", "owner", "versioning")
        }


def _read(site, name, seen, ever_locked):
    owner = seen.owner
    assert name in NAMES, f"owner: a bucket of {owner} is now called {name}"
    # The oracle judges what a site has stored. An import would add its source's objects, or refuse.
    with mock.patch.object(imported_objects, "lister", return_value=stored_listing):
        listing = site.s3(key_of(owner), "GET", f"/{name}", {"versions": ""})
    assert listing.status == 200, f"access: {owner} cannot list its bucket {name}: {listing.body}"
    found = parse(listing.body)
    for row in found.findall("DeleteMarker"):
        seen.markers.add((row.findtext("VersionId"), row.findtext("Key")))
    for row in found.findall("Version"):
        key, version_id, etag = (row.findtext(one) for one in ("Key", "VersionId", "ETag"))
        etag, headers = etag.strip('"'), {}
        if etag in ever_locked:
            query = {"versionId": version_id}
            headers = site.s3(key_of(owner), "HEAD", f"/{name}/{key}", query).headers
        is_retained = headers.get("x-amz-object-lock-mode") == "COMPLIANCE"
        is_held = headers.get("x-amz-object-lock-legal-hold") == "ON"
        seen.versions[etag, key] = Version(etag, key, version_id, is_retained, is_held)
    policy = site.s3(key_of(owner), "GET", f"/{name}", {"policy": ""})
    if policy.status == 200:
        seen.policy = json.loads(policy.body)["Statement"][0]["Sid"]
    return seen
