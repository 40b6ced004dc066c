"""Rows and breadcrumbs of the pages about buckets and objects."""

from dataclasses import dataclass
from urllib.parse import quote

from django.utils.http import urlencode

from replication.regions.sync_status import version_status
from replication.regions.sync_status.core.status_from_lanes import ArrivalStatus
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
    """Replication state of an object in one region, with the tone of its badge."""

    region: str
    text: str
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

    entry: Entry
    name: str
    code: str
    url: str
    download_url: str
    delete_url: str
    marks: tuple[Mark, ...]


def marks_of(bucket: Bucket, entry: Entry) -> tuple[Mark, ...]:
    """Return the replication state of a version for each region."""
    arrival = version_status.of_version(bucket.name, entry)
    if arrival is None or entry.is_delete_marker:
        return ()
    if arrival.status == ArrivalStatus.REPLICA:
        return (Mark(entry.as_written().origin_region or "another region", "wrote it", "info"),)
    return tuple(Mark(region, *_MARKS[status]) for region, status in arrival.regions.items())


def folders_to(prefix: str) -> list[str]:
    """Return a folder's prefix and its ancestors: "", "a/" and "a/b/" for "a/b/"."""
    return ["", *(prefix[: end + 1] for end, char in enumerate(prefix) if char == DELIMITER)]


def crumbs_of(bucket: Bucket, prefix: str) -> list[Crumb]:
    """Return the breadcrumbs of a prefix: the bucket, then each folder."""
    names = [bucket.name, *prefix.split(DELIMITER)[:-1]]
    return [
        Crumb(name, address("browse", bucket=bucket.name, prefix=folder))
        for name, folder in zip(names, folders_to(prefix), strict=True)
    ]


def folder_of(bucket: Bucket, prefix: str, group: str) -> Folder:
    name = group[len(prefix) :].removesuffix(DELIMITER)
    return Folder(name, code_of(group), address("browse", bucket=bucket.name, prefix=group))


def item_of(bucket: Bucket, entry: Entry, *, prefix: str = "", is_version: bool = False) -> Item:
    version_id = entry.version_id if is_version else None
    query = {"bucket": bucket.name, "key": entry.key, "version_id": version_id}
    return Item(
        entry=entry,
        name=entry.key[len(prefix) :],
        code=code_of(entry.key),
        url=address("object", **query),
        download_url=download_url(bucket, entry.key, version_id),
        delete_url=address("delete-objects", **query),
        marks=marks_of(bucket, entry),
    )


def code_of(key: str) -> str:
    """Return a key percent-encoded, because browsers change line ends in form fields."""
    return quote(key, safe="")


def download_url(bucket: Bucket, key: str, version_id: str | None) -> str:
    query = {"key": key} | ({"version_id": version_id} if version_id else {})
    return f"/api/buckets/{bucket.name}/object/content/?{urlencode(query)}"


def folder_above(key: str) -> str:
    head, slash, _ = key.rstrip(DELIMITER).rpartition(DELIMITER)
    return head + slash
