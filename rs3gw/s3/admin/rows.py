"""Rows and breadcrumbs of the pages about buckets and objects."""

from collections.abc import Sequence
from dataclasses import dataclass
from urllib.parse import quote

from django.utils.http import urlencode

from replication.regions.core.arrival import ArrivalStatus
from replication.regions.sync_status import version_status
from replication.regions.sync_status.version_status import ReplicationStatus
from rs3gw.s3.admin.addresses import admin_url
from rs3gw.storage.core.objects import Entry
from rs3gw.storage.models import Bucket

DELIMITER = "/"
_BADGES = {
    ArrivalStatus.COMPLETED: ("has it", "ok"),
    ArrivalStatus.PENDING: ("waiting", "warn"),
    ArrivalStatus.FAILED: ("failed", "bad"),
}


@dataclass(frozen=True, slots=True)
class ReplicationBadge:
    """Replication state of an object in one region, with the tone of its badge."""

    region: str
    text: str
    tone: str


@dataclass(frozen=True, slots=True)
class Crumb:
    name: str
    url: str


@dataclass(frozen=True, slots=True)
class FolderRow:
    """A common prefix of keys; `code` is the prefix as forms send it."""

    name: str
    code: str
    url: str


@dataclass(frozen=True, slots=True)
class ObjectRow:
    """An object, or one version of it; `code` is its key as forms send it."""

    entry: Entry
    name: str
    code: str
    url: str
    download_url: str
    delete_url: str
    marks: tuple[ReplicationBadge, ...]


def replication_badges(bucket: Bucket, entry: Entry) -> tuple[ReplicationBadge, ...]:
    """Return the replication state of a version for each region."""
    return _badges(entry, version_status.replication_status(bucket, entry))


def _badges(entry: Entry, arrival: ReplicationStatus | None) -> tuple[ReplicationBadge, ...]:
    if arrival is None or entry.is_delete_marker:
        return ()
    if arrival.status == ArrivalStatus.REPLICA:
        return (
            ReplicationBadge(
                entry.as_written().origin_region or "another region", "wrote it", "info"
            ),
        )
    return tuple(
        ReplicationBadge(region, *_BADGES[status]) for region, status in arrival.regions.items()
    )


def ancestor_prefixes(prefix: str) -> list[str]:
    """Return a folder's prefix and its ancestors: "", "a/" and "a/b/" for "a/b/"."""
    return ["", *(prefix[: end + 1] for end, char in enumerate(prefix) if char == DELIMITER)]


def breadcrumbs(bucket: Bucket, prefix: str) -> list[Crumb]:
    """Return the breadcrumbs of a prefix: the bucket, then each folder."""
    names = [bucket.name, *prefix.split(DELIMITER)[:-1]]
    return [
        Crumb(name, admin_url("browse", bucket=bucket.name, prefix=folder))
        for name, folder in zip(names, ancestor_prefixes(prefix), strict=True)
    ]


def folder_row(bucket: Bucket, prefix: str, group: str) -> FolderRow:
    name = group[len(prefix) :].removesuffix(DELIMITER)
    return FolderRow(name, encode_key(group), admin_url("browse", bucket=bucket.name, prefix=group))


def object_rows(
    bucket: Bucket, page: Sequence[Entry], *, prefix: str = "", are_versions: bool = False
) -> list[ObjectRow]:
    found = []
    for entry, status in zip(page, version_status.replication_statuses(bucket, page), strict=True):
        version_id = entry.version_id if are_versions else None
        query = {"bucket": bucket.name, "key": entry.key, "version_id": version_id}
        row = ObjectRow(
            entry=entry,
            name=entry.key[len(prefix) :],
            code=encode_key(entry.key),
            url=admin_url("object", **query),
            download_url=download_url(bucket, entry.key, version_id),
            delete_url=admin_url("delete-objects", **query),
            marks=_badges(entry, status),
        )
        found.append(row)
    return found


def encode_key(key: str) -> str:
    """Return a key percent-encoded, because browsers change line ends in form fields."""
    return quote(key, safe="")


def download_url(bucket: Bucket, key: str, version_id: str | None) -> str:
    query = {"key": key} | ({"version_id": version_id} if version_id else {})
    return f"/api/buckets/{bucket.name}/object/content/?{urlencode(query)}"


def parent_folder(key: str) -> str:
    head, slash, _ = key.rstrip(DELIMITER).rpartition(DELIMITER)
    return head + slash
