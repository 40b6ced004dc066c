"""What a node has, read through S3 and from its disk."""

from dataclasses import dataclass, field
from typing import NamedTuple

from rs3gw.s3.core.xml import parse
from tests.simulation.regions.sites import key_of

# `docs` has versions, locks and history. `logs` has a lifecycle rule. `builds` comes and goes.
OWNERS = {"docs": "alice", "logs": "bob", "builds": "bob"}
# Each large object has its own multiple of this size, by which even an encrypted file is found.
SIZE_STEP = 256
ROTTEN = b"rotten"


class Item(NamedTuple):
    """A version, or with a size of 0 a delete marker. No two versions have the same size."""

    bucket: str
    key: str
    version_id: str
    size: int

    def __repr__(self):
        return f"{self.bucket}/{self.key}:{self.size}"

    @property
    def text(self):
        return (f"{self.size} " * self.size)[: self.size]


@dataclass
class Reading:
    buckets: set[str] = field(default_factory=set)
    items: set[Item] = field(default_factory=set)
    latest: set[Item] = field(default_factory=set)

    def __sub__(self, other):
        return Reading(
            self.buckets - other.buckets, self.items - other.items, self.latest - other.latest
        )

    def __or__(self, other):
        return Reading(
            self.buckets | other.buckets, self.items | other.items, self.latest | other.latest
        )


def as_owner(node, method, bucket, key="", query=None, **more):
    path = f"/{bucket}/{key}".removesuffix("/")
    return node.s3(key_of(OWNERS[bucket]), method, path, query, **more)


def on_version(node, method, item, setting=""):
    query = {} if item.version_id == "null" else {"versionId": item.version_id}
    return as_owner(node, method, item.bucket, item.key, query | ({setting: ""} if setting else {}))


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


def settings_of(node, bucket):
    names = ("versioning", "object-lock", "lifecycle", "tagging")
    answers = {name: as_owner(node, "GET", bucket, "", {name: ""}) for name in names}
    found = {name: answer.body for name, answer in answers.items() if answer.status == 200}
    return found | {"history": node.api("GET", f"buckets/{bucket}/history")["days"]}


def sound_files(nodes, item):
    """Return the undamaged files of a large object."""
    return [
        path
        for node in nodes
        for path in (node.directory / "blobs").rglob("?" * 64)
        if 0 <= path.stat().st_size - item.size < SIZE_STEP and ROTTEN not in path.read_bytes()
    ]


def without_body(nodes, items):
    return {item for item in items if item.size >= SIZE_STEP and not sound_files(nodes, item)}
