"""Puts a region together from the files that its nodes have written, each at its own time."""

import base64
from collections import defaultdict, deque
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import suppress
from typing import Any

from django.conf import settings

from replication.models import BucketReplicationConfig
from rs3gw.backup import body_inventory, services
from rs3gw.backup.core.backup_format import Consumer, DamagedBackup
from rs3gw.backup.core.region_format import BUCKETS, VERSIONS
from rs3gw.backup.region import backed_up_versions, finding
from rs3gw.backup.region.finding import Found, Location
from rs3gw.bodies.placing import arriving_bodies
from rs3gw.common.connection_errors import printable
from rs3gw.common.errors import SealError
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.disks import blobs, body_references
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

# The incarnation of a bucket, and a key.
Key = tuple[str, str]


class _BodyReader(Consumer):
    def __init__(self, is_needed: Callable[[str], bool]) -> None:
        self._is_needed = is_needed

    def on_body(self, sha256: str, chunks: Iterator[bytes]) -> None:
        if self._is_needed(sha256) and not (
            blobs.is_on_disk(sha256) or body_inventory.can_read_alone(sha256)
        ):
            # The size is not known yet, because a backup names it only after the body's bytes.
            arriving_bodies.restore((sha256, 0), chunks)
        deque(chunks, maxlen=0)

    def on_rows(self, table: str, columns: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        for values in rows if table == "storage.inlinebody" else ():
            row = dict(zip(columns, values, strict=True))
            self.on_body(row["sha256"], iter([base64.b64decode(row["data"])]))


class _VersionReader(Consumer):
    def __init__(self, keys: Collection[Key]) -> None:
        self.found: dict[Key, list[Entry]] = defaultdict(list)
        self._keys, self._incarnations = keys, dict[int, str]()

    def on_rows(self, table: str, columns: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        for values in rows if table in (BUCKETS, VERSIONS) else ():
            row = dict(zip(columns, values, strict=True))
            if table == BUCKETS:
                self._incarnations[row["id"]] = row["incarnation"]
                continue
            key = self._incarnations[row["bucket_id"]], row["key"]
            if key in self._keys and row["state"] == "live":
                self.found[key].append(backed_up_versions.to_entry(row))


def add_bodies_of_other_nodes(location: Location, restored: Found) -> list[str]:
    """Return a line for each damaged file, and each key that got earlier bytes."""
    files = [
        one
        for one in finding.node_files(location)
        if one.manifest["region"] == restored.manifest["region"] and one.manifest["has_bodies"]
    ]
    files.sort(key=lambda one: abs(one.made_at - restored.made_at))
    damage: dict[str, str] = {}

    def read(found: Found, consumer: Consumer) -> None:
        try:
            with location.open(found.file) as file:
                services.read_file(file, location.key, consumer)
        except DamagedBackup as error:
            damage[found.file] = f"{found.file} is damaged: {error.damage}."

    for found in files:
        if found.file != restored.file and any(body_inventory.entries_without_files()):
            read(found, _BodyReader(body_references.is_referenced))
    unreadable = _unreadable_keys()
    versions = _VersionReader(unreadable)
    for found in files if unreadable else ():
        read(found, versions)
    names = {name for some in versions.found.values() for one in some for name, _ in one.bodies()}
    for found in files if names else ():
        read(found, _BodyReader(names.__contains__))
    lines = [_fall_back(*unreadable[key], versions.found[key]) for key in sorted(unreadable)]
    return [*damage.values(), *filter(None, lines)]


def _unreadable_keys() -> dict[Key, tuple[Bucket, Entry]]:
    # Another region may have the newest bytes, and a write here would replace them there.
    copied = BucketReplicationConfig.objects.values("bucket")
    own = Bucket.objects.filter(state__in=SERVED_STATES, writes_held_for="")
    buckets = own.exclude(name__in=copied).in_bulk()
    return {
        (str(bucket.incarnation), entry.key): (bucket, entry)
        for entry in body_inventory.entries_without_files()
        if entry.is_latest
        and (bucket := buckets.get(entry.bucket_id))
        and entry.as_written().origin_region in ("", settings.RS3GW_REGION)
    }


def _fall_back(bucket: Bucket, lost: Entry, versions: list[Entry]) -> str:
    for entry in sorted(versions, key=lambda one: one.hlc, reverse=True):
        if entry.hlc < lost.hlc and all(
            body_inventory.can_read_alone(name) for name, _ in entry.bodies()
        ):
            with suppress(SealError):
                backed_up_versions.write_again(bucket, entry)
                return (
                    f"  {bucket.name}/{printable(entry.key)} is as it was at "
                    f"{entry.last_modified:%F %T} UTC: no file has its newest bytes."
                )
    return ""
