"""What a node has, read through S3."""

from dataclasses import dataclass, field
from typing import NamedTuple

from rs3gw.s3.core.xml import parse
from tests.simulation.regions.sites import key_of

# `docs` has versions, locks and history. `logs` has a lifecycle rule. `builds` comes and goes.
OWNERS = {"docs": "alice", "logs": "bob", "builds": "bob"}


class Item(NamedTuple):
    """A version, or with a size of 0 a delete marker."""

    bucket: str
    key: str
    version_id: str
    size: int

    def __repr__(self):
        return f"{self.bucket}/{self.key}:{self.size}"


@dataclass
class Reading:
    buckets: set[str] = field(default_factory=set)
    items: set[Item] = field(default_factory=set)
    latest: set[Item] = field(default_factory=set)


def as_owner(node, method, bucket, key="", query=None, **more):
    path = f"/{bucket}/{key}".removesuffix("/")
    return node.s3(key_of(OWNERS[bucket]), method, path, query, **more)


def read(node):
    found = Reading()
    with node.entered():
        listings = {name: as_owner(node, "GET", name, "", {"versions": ""}) for name in OWNERS}
    for bucket, listing in listings.items():
        if listing.status != 200:
            continue
        found.buckets.add(bucket)
        for row in parse(listing.body):
            if row.tag in ("Version", "DeleteMarker"):
                size = int(row.findtext("Size") or 0)
                item = Item(bucket, row.findtext("Key"), row.findtext("VersionId"), size)
                found.items.add(item)
                if row.findtext("IsLatest") == "true":
                    found.latest.add(item)
    return found
