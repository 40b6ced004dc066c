"""Shows people the files that this node's index does not know, and deletes them on request."""

import hashlib
import os
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from itertools import islice
from pathlib import Path

from django.conf import settings
from django.db.models import Count, Max, Min, Sum

from cluster import selectors as cluster
from replication.log.errors import ControlError
from replication.models import StorageClass
from rs3gw.backup import coded_bodies
from rs3gw.common import identity, node_confirmation
from rs3gw.common.logs import audit_trail
from rs3gw.common.units import format_bytes
from rs3gw.people import current_login
from rs3gw.storage.core import pieces
from rs3gw.storage.disks import blind_periods, blobs, disk_list, location_fill, unknown_files
from rs3gw.storage.disks.blind_periods import BODY_STORE, class_place
from rs3gw.storage.disks.body_folders import DATA_DIRECTORY_ID
from rs3gw.storage.disks.unknown_files import FOLDERS

EXAMPLES_MAX = 20
PAGE_ROWS = 1000


@dataclass(frozen=True, slots=True, kw_only=True)
class UnknownInStore:
    """The unknown files on this node's disks, in its S3 body store, or in a storage class."""

    store: str
    files: int
    size_bytes: int
    oldest: datetime
    newest: datetime


@dataclass(frozen=True, slots=True, kw_only=True)
class UnknownFiles:
    """The files that this node keeps although its index does not know them."""

    files: int
    size_bytes: int
    stores: list[UnknownInStore]
    examples: list[str]
    unsearched: list[str]

    def amount(self) -> str:
        noun = "file" if self.files == 1 else "files"
        return f"{self.files:,} {noun} ({format_bytes(self.size_bytes)})"


def plan_search() -> None:
    """Schedule the search for files that the index may have missed. Call this before any write."""
    # Members share the storage classes, and have seen what was moved while this one was down.
    is_covered = cluster.has_other_members() and node_confirmation.is_confirmed()
    location_fill.plan_after_gap(
        () if is_covered else StorageClass.objects.values_list("uid", flat=True)
    )


def report() -> UnknownFiles:
    names = _place_names()
    sums = unknown_files.waiting().values_list("store").order_by("store")
    stores = [
        UnknownInStore(
            store=names.get(store, store),
            files=files,
            size_bytes=size,
            oldest=oldest,
            newest=newest,
        )
        for store, files, size, oldest, newest in sums.annotate(
            Count("pk"), Sum("size_bytes"), Min("written_at"), Max("written_at")
        )
    ]
    return UnknownFiles(
        files=sum(one.files for one in stores),
        size_bytes=sum(one.size_bytes for one in stores),
        stores=stores,
        examples=list(islice(paths(), EXAMPLES_MAX)),
        unsearched=sorted(names[one] for one in blind_periods.open_periods() if one in names),
    )


def _place_names() -> dict[str, str]:
    names = {FOLDERS: "Disks and data directory", DATA_DIRECTORY_ID: str(settings.RS3GW_DATA_DIR)}
    if settings.RS3GW_BODY_ENDPOINT is not None:
        names[BODY_STORE] = "S3 body store"
    names |= {disk.id: disk.path for disk in disk_list.all_disks() if disk.path}
    return names | {class_place(c.uid): f"Storage class {c}" for c in StorageClass.objects.all()}


def paths() -> Iterator[str]:
    """Yield the path or the S3 address of each unknown file."""
    roots = {class_place(c.uid): f"s3://{c.bucket}/{c.folder}" for c in StorageClass.objects.all()}
    if config := settings.RS3GW_BODY_ENDPOINT:
        roots[BODY_STORE] = f"s3://{config.bucket}/{config.prefix}{identity.load().node_id}/bodies/"
    after = 0
    while page := list(unknown_files.waiting().filter(pk__gt=after).order_by("pk")[:PAGE_ROWS]):
        for row in page:
            if row.store == FOLDERS:
                yield str(blobs.file_path(row.name))
            else:
                folder = f"{row.name[:2]}/" if row.store == BODY_STORE else ""
                yield f"{roots.get(row.store, '')}{folder}{row.name}"
        after = page[-1].pk


def export(directory: Path) -> Iterator[tuple[str, bool]]:
    """Write the bodies of the disks' unknown files; yield each hash and whether it was readable."""
    rows = unknown_files.waiting().filter(store=FOLDERS).order_by("name")
    names, after = rows.values_list("name", flat=True), ""
    try:
        directory.mkdir(mode=0o700, exist_ok=True)
        while name := names.filter(name__gt=after).first():
            after = name
            if pieces.is_file_name(name):
                sha256 = pieces.hash_of(name)
                yield sha256, _export_body(sha256, directory)
                after = pieces.after_files_of(sha256)
    except OSError as error:
        raise ControlError(f"{directory} cannot be written: {error.strerror}.") from None


def _export_body(sha256: str, directory: Path) -> bool:
    unfinished, digest = directory / f"{sha256}.partial", hashlib.sha256()
    try:
        with unfinished.open("wb") as file:
            for chunk in coded_bodies.read(sha256, coded_bodies.size_by_files(sha256)):
                digest.update(chunk)
                file.write(chunk)
            file.flush()
            os.fsync(file.fileno())
        if is_whole := digest.hexdigest() == sha256:
            unfinished.replace(directory / sha256)
        return is_whole
    finally:
        unfinished.unlink(missing_ok=True)


def delete(*, files: int) -> UnknownFiles:
    """Let the collector delete the unknown files; `files` is the number that the person saw.

    Raises:
        ControlError: The number is another one now, or the index may still learn of the files.
    """
    current_login.require_own_person("delete unknown files")
    if not node_confirmation.is_confirmed():
        raise ControlError("This node deletes nothing while it is unconfirmed. Confirm it first.")
    if cluster.write_refusal_reason():
        raise ControlError("This node may still learn of these files. Wait until it has joined.")
    found = report()
    if found.files != files:
        raise ControlError(f"The list has {found.amount()} now. Look at it again.")
    unknown_files.release_all()
    before = {"files": found.files, "size_bytes": found.size_bytes}
    audit_trail.record_change("unknown files", identity.load().node_id, before, None)
    return found
