"""What the pages of buckets and objects show, as values."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any
from urllib.parse import quote

from django.utils.http import urlencode

from replication.regions import replication_status
from replication.regions.core.replication_status import ArrivalStatus
from rs3gw.s3.admin.addresses import address
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

DELIMITER = "/"
_MARKS = {
    ArrivalStatus.COMPLETED: ("has it", "ok"),
    ArrivalStatus.PENDING: ("waiting", "warn"),
    ArrivalStatus.FAILED: ("failed", "bad"),
}


@dataclass(frozen=True, slots=True)
class Mark:
    """Replication state of an object in one region, with the style of its badge."""

    region: str
    word: str
    tone: str


@dataclass(frozen=True, slots=True)
class Crumb:
    name: str
    url: str


@dataclass(frozen=True, slots=True)
class Folder:
    """A common prefix of keys; `code` is the prefix as forms send it."""

    name: str
    code: str
    url: str


@dataclass(frozen=True, slots=True)
class Item:
    """An object, or one version of it; `code` is its key as forms send it."""

    name: str
    code: str
    version_id: str
    url: str
    download_url: str
    delete_url: str
    size_bytes: int
    last_modified: datetime
    is_latest: bool
    is_delete_marker: bool
    origin: str
    marks: tuple[Mark, ...]


def marks_of(bucket: Bucket, entry: Entry) -> tuple[Mark, ...]:
    """Return the replication state of a version for each region."""
    known = replication_status.of_version(bucket.name, entry)
    if known is None or entry.is_delete_marker:
        return ()
    if known.status == ArrivalStatus.REPLICA:
        return (Mark(entry.origin_region or "another region", "wrote it", "info"),)
    return tuple(Mark(region, *_MARKS[status]) for region, status in known.regions.items())


def crumbs_of(bucket: Bucket, prefix: str) -> list[Crumb]:
    """Return the bucket and the folders that lead to a prefix."""
    crumbs = [Crumb(bucket.name, address("browse", bucket=bucket.name))]
    end = prefix.find(DELIMITER)
    start = 0
    while end >= 0:
        url = address("browse", bucket=bucket.name, prefix=prefix[: end + 1])
        crumbs.append(Crumb(prefix[start:end], url))
        start, end = end + 1, prefix.find(DELIMITER, end + 1)
    return crumbs


def folder_of(bucket: Bucket, prefix: str, group: str) -> Folder:
    name = group[len(prefix) :].removesuffix(DELIMITER)
    return Folder(name, code_of(group), address("browse", bucket=bucket.name, prefix=group))


def item_of(bucket: Bucket, entry: Entry, *, prefix: str = "", is_version: bool = False) -> Item:
    version_id = entry.version_id if is_version else None
    named = {"bucket": bucket.name, "key": entry.key, "version_id": version_id}
    return Item(
        name=entry.key[len(prefix) :],
        code=code_of(entry.key),
        version_id=entry.version_id,
        url=address("object", **named),
        download_url=download_url(bucket, entry.key, version_id),
        delete_url=address("delete-objects", **named),
        size_bytes=entry.size_bytes,
        last_modified=entry.last_modified,
        is_latest=entry.is_latest,
        is_delete_marker=entry.is_delete_marker,
        origin=entry.origin_node,
        marks=marks_of(bucket, entry),
    )


def code_of(key: str) -> str:
    """Return a key percent-encoded, because browsers change line ends in form fields."""
    return quote(key, safe="")


def download_url(bucket: Bucket, key: str, version_id: str | None) -> str:
    """Return the URL that downloads an object."""
    query: Mapping[str, Any] = {"key": key} | ({"version_id": version_id} if version_id else {})
    return f"/api/buckets/{bucket.name}/object/content/?{urlencode(query)}"


def folder_above(key: str) -> str:
    head, slash, _ = key.rstrip(DELIMITER).rpartition(DELIMITER)
    return head + slash
