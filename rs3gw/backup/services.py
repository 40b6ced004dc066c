"""Creates, checks and restores backups."""

import os
import socket
from collections import deque
from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import IO, Any, Self

from django.conf import settings
from django.core.management import call_command
from django.db import DatabaseError, connection, transaction

from replication.log.status.selectors import buckets_lacking_imported_objects
from replication.repair import writer_ids
from rs3gw.backup import (
    backup_encryption,
    body_inventory,
    coded_bodies,
    disk_restore,
    lost_bodies,
    newer_index,
    region_settings,
    restored_versions,
    stored_secrets,
    tables,
    unknown_report,
)
from rs3gw.backup.backup_encryption import BackupKey
from rs3gw.backup.core.backup_format import (
    FORMAT,
    BackupDamaged,
    BackupError,
    Consumer,
    DamagedBackup,
    Totals,
    Writer,
    read,
)
from rs3gw.backup.core.backup_names import SUFFIX
from rs3gw.backup.core.region_format import IMPORTING
from rs3gw.backup.core.unfinished_imports import ImportFinder
from rs3gw.backup.journal import notes as journal_notes
from rs3gw.backup.journal import opening
from rs3gw.backup.restored_bodies import RestoredBodies
from rs3gw.bodies import body_holders
from rs3gw.common import (
    clock,
    connection_guard,
    data_location,
    identity,
    ids,
    node_confirmation,
    path_checks,
)
from rs3gw.common.identity import Identity
from rs3gw.common.private_file import sync_directory, write_durably
from rs3gw.common.sqlite import direct_writes
from rs3gw.s3.tiers import reading
from rs3gw.s3.tiers.errors import EndpointFailed
from rs3gw.storage import clock_shards
from rs3gw.storage.core import body_name_set, pieces
from rs3gw.storage.core.checksums import is_hash
from rs3gw.storage.disks import (
    blobs,
    body_locations,
    body_references,
    collector_lock,
    disk_list,
    location_fill,
    s3_bodies,
)
from rs3gw.storage.disks.body_folders import DIRECTORIES, PREFIXES, Wait, data_folder
from rs3gw.storage.errors import DiskUnavailable
from rs3gw.storage.models import ClockShard

READ_BYTES = 1024 * 1024
# A restored node needs these to decrypt its data.
_SECRETS = {
    "RS3GW_SECRET_KEY": "SECRET_KEY",
    "RS3GW_SECRET_KEY_FALLBACKS": "RS3GW_SECRET_KEY_FALLBACKS",
    "RS3GW_CLUSTER_SECRET": "RS3GW_CLUSTER_SECRET",
    "RS3GW_KEYRING": "RS3GW_KEYRING",
}


@dataclass(frozen=True, slots=True)
class Summary:
    """The manifest and totals of a backup; the `manifest` here has no secrets."""

    manifest: Mapping[str, Any]
    totals: Totals

    @classmethod
    def of(cls, manifest: Mapping[str, Any], totals: Totals) -> Self:
        return cls({k: one for k, one in manifest.items() if k not in ("secrets", "grant")}, totals)


# Gives a consumer the contents of a backup, of whatever format.
Reader = Callable[[Consumer], Totals]


def new_manifest(*, has_bodies: bool, has_index: bool) -> dict[str, Any]:
    return {
        "format": FORMAT,
        "node_id": identity.load().node_id,
        "region": settings.RS3GW_REGION,
        "release": settings.RS3GW_VERSION,
        "created_at": clock.utcnow().isoformat(timespec="seconds"),
        "has_bodies": has_bodies,
        "has_index": has_index or has_bodies,
        "disks": [disk.path for disk in disk_list.all_disks() if disk.path],
        "disk_ids": [disk.id for disk in disk_list.all_disks() if disk.has_marker],
        "tables": tables.last_migrations(),
        IMPORTING: [],
    }


def with_present_imports(manifest: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a manifest that also names the buckets whose import is unfinished now.

    A backup calls this when it begins, and again within its snapshot, because an import may begin
    in between. A backup without the index has no objects, so its manifest names no buckets.
    """
    present = buckets_lacking_imported_objects() if manifest["has_index"] else frozenset()
    return {**manifest, IMPORTING: sorted(present.union(manifest[IMPORTING]))}


def with_secrets(manifest: Mapping[str, Any]) -> dict[str, Any]:
    secrets = {name: getattr(settings, setting) for name, setting in _SECRETS.items()}
    return {**manifest, "secrets": secrets, "grant": stored_secrets.stored_grant()}


class BackupStream:
    """A backup of this node, which may go on working.

    Attributes:
        summary: Complete once `chunks` has ended.
        needed_files: The `body_name_set` of its index, from then on.
        left_out: The bodies that are damaged on this node or lost in its region, from then on.
    """

    def __init__(
        self, key: BackupKey, *, has_bodies: bool, has_index: bool = False, has_moved: bool = True
    ) -> None:
        manifest = with_present_imports(new_manifest(has_bodies=has_bodies, has_index=has_index))
        self._writer, self._has_moved = Writer(), has_moved
        self.left_out = self._writer.left_out
        self.key, self.summary, self.needed_files = key, Summary(manifest, self._writer.totals), b""

    def chunks(self) -> Generator[bytes]:
        """Yield the encrypted file. Close the generator: it holds a snapshot and a lock."""
        with closing(self._records()) as records:
            yield from backup_encryption.seal(records, self.key)

    def _records(self) -> Generator[bytes]:
        writer = self._writer
        # Bodies that are deleted meanwhile stay until they are written.
        with collector_lock.pause_collection():
            began = clock.now()
            with tables.snapshot():
                manifest = with_present_imports(self.summary.manifest)
                self.summary = Summary(manifest, writer.totals)
                yield writer.manifest(with_secrets(manifest))
                yield from tables.dump(writer, has_index=manifest["has_index"])
                if manifest["has_index"]:
                    self.needed_files = body_inventory.needed_files()
            if manifest["has_index"]:
                yield from body_inventory.garbage_records(writer, self.needed_files, before=began)
            if manifest["has_bodies"]:
                yield from _body_records(writer, self.needed_files)
                yield from _lost_body_records(writer, self.needed_files)
            if manifest["has_bodies"] and self._has_moved:
                yield from _tiered_body_records(writer)
        yield writer.end()


def create(file: IO[bytes], key: BackupKey, **contents: bool) -> Summary:
    """Write a `BackupStream` to a file."""
    stream = BackupStream(key, **contents)
    with closing(stream.chunks()) as chunks:
        file.writelines(chunks)
    file.flush()
    return stream.summary


def has_index(manifest: Mapping[str, Any]) -> bool:
    """Stored before 807d75d1: no `has_index`, and the index comes only with the bodies."""
    return bool(manifest.get("has_index", manifest["has_bodies"]))


def _body_records(writer: Writer, needed_files: bytes) -> Iterator[bytes]:
    is_needed = partial(body_name_set.contains, needed_files)
    location_fill.finish()
    for prefix in PREFIXES:
        names = _file_names(prefix)
        if body_holders.current_plan().protection or any(map(_is_piece, names)):
            files = list(filter(pieces.is_file_name, names))
            for body in coded_bodies.own_share(prefix, files, is_needed):
                if not _comes_from_endpoint(body[0]):
                    yield from writer.body(body[0], coded_bodies.read(*body))
        else:
            yield from _file_records(writer, filter(is_needed, names))
    # A body in the trash may have been referenced again.
    trashed = filter(is_hash, data_folder().list_names("trash"))
    yield from _file_records(writer, filter(is_needed, trashed))
    for sha256 in filter(is_needed, s3_bodies.iter_body_names()):
        chunks = None if blobs.file_status(sha256) else s3_bodies.read_whole(sha256)
        if chunks is not None:
            yield from writer.body(sha256, chunks)


def _comes_from_endpoint(sha256: str) -> bool:
    has_endpoint = settings.RS3GW_BODY_ENDPOINT is not None
    return has_endpoint and not blobs.file_status(sha256) and s3_bodies.size_of(sha256) is not None


def _is_piece(name: str) -> bool:
    return pieces.is_file_name(name) and not is_hash(name)


def _file_records(writer: Writer, names: Iterable[str]) -> Iterator[bytes]:
    for sha256 in names:
        try:
            file, problem = blobs.open_checked(sha256, None, wait=Wait.FULLY)
        except DiskUnavailable:
            file, problem = None, "its disk is missing or does not answer"
        if problem:
            raise BackupError(
                f"{blobs.file_path(sha256)} cannot be backed up: {problem}. Wait until the node "
                "has repaired it, or replace the disk if it is lost."
            )
        if file is not None:
            with file:
                read = partial(file.run, partial(file.read, READ_BYTES))
                yield from writer.body(sha256, iter(read, b""))


def _lost_body_records(writer: Writer, needed_files: bytes) -> Iterator[bytes]:
    """Name each lost body without bytes, so that every reader counts it as damaged."""
    for sha256 in lost_bodies.find(needed_files):
        if sha256 not in writer.left_out:
            yield from writer.body(sha256, ())


def _tiered_body_records(writer: Writer) -> Iterator[bytes]:
    try:
        for sha256, chunks in reading.bodies_for_backup():
            yield from writer.body(sha256, chunks)
    except EndpointFailed as error:
        raise BackupError(
            "Objects in storage classes cannot be read; --without-moved leaves them out. "
            f"{error.reason}"
        ) from None


def _file_names(prefix: str) -> list[str]:
    """Return the name of each file once, also if it moves to another disk meanwhile."""
    here = [name for one in DIRECTORIES for name in data_folder().list_names(f"{one}/{prefix}")]
    # An object that is deleted meanwhile is in the backup's tables, and needs its body.
    on_disks = [
        name
        for name, disk in body_locations.all_with_prefix(prefix)
        if disk.is_working or body_references.is_referenced(name)
    ]
    return sorted({*here, *on_disks})


def _chunks(file: IO[bytes]) -> Iterator[bytes]:
    while chunk := file.read(READ_BYTES):
        yield chunk


def create_file(target: Path, key: BackupKey, **contents: bool) -> tuple[Path, Summary]:
    """Write a backup to a new file; in a directory, one named by node and time."""
    if path_checks.is_dir(target):
        name = f"{identity.load().node_id}-{clock.utcnow():%Y%m%dT%H%M%SZ}{SUFFIX}"
        target = target / name
    if path_checks.exists(target):
        raise BackupError(f"{target} already exists. Choose another name.")
    partial = target.with_name(f"{target.name}.partial")
    try:
        with open(partial, "wb", opener=_open_private) as file:
            summary = create(file, key, **contents)
            os.fsync(file.fileno())
        partial.replace(target)
        sync_directory(target.absolute().parent)
    except OSError as error:
        raise BackupError(f"{target} cannot be written: {error.strerror}.") from None
    finally:
        partial.unlink(missing_ok=True)
    return target, summary


def _open_private(name: str, flags: int) -> int:
    return os.open(name, flags, 0o600)


def verify(file: IO[bytes], key: BackupKey) -> Summary:
    """Read and check a whole backup."""
    return read_file(file, key, Consumer())


def read_secrets(file: IO[bytes], key: BackupKey) -> dict[str, str]:
    """Return the secrets of the node in a backup, by the names of their settings."""
    reader = Consumer()
    read_file(file, key, reader)
    return {name: str(text) for name, text in reader.manifest["secrets"].items() if text}


class _ManifestRead(Exception):
    """Ends the reading of a backup after its first record."""


class _ManifestReader(Consumer):
    def on_manifest(self, manifest: Mapping[str, Any]) -> None:
        self.manifest = manifest
        raise _ManifestRead


def read_manifest(file: IO[bytes], key: BackupKey) -> Mapping[str, Any]:
    """Return the manifest of a backup, with its secrets; the rest is neither read nor checked."""
    reader = _ManifestReader()
    with suppress(_ManifestRead):
        read_file(file, key, reader)
    return reader.manifest


class _IndexRead(Exception):
    """Is raised to stop reading a backup once its unfinished imports are known."""


class _IndexReader(Consumer):
    """A consumer that stops reading a backup as soon as the unfinished imports can be known.

    The reader stops after the manifest if the manifest names the imports, or if the backup has no
    index. Otherwise the reader stops at the first body, which follows the index.
    """

    def on_manifest(self, manifest: Mapping[str, Any]) -> None:
        self.manifest = manifest
        if IMPORTING in manifest or not has_index(manifest):
            raise _IndexRead

    def on_body(self, sha256: str, chunks: Iterator[bytes]) -> None:
        raise _IndexRead


def read_manifest_with_imports(file: IO[bytes], key: BackupKey) -> Mapping[str, Any]:
    """Return the manifest of a backup, with its secrets and its unfinished imports.

    The manifest of a backup from a release before 0.6.0 names no imports, so the backup's index is
    read too. The bodies are neither read nor checked.
    """
    reader = _IndexReader()
    with suppress(_IndexRead):
        read_file(file, key, reader)
    return reader.manifest


def known_secrets(secrets: Mapping[str, str]) -> dict[str, str]:
    return {name: secrets[name] for name in _SECRETS if secrets.get(name)}


def write_secrets(secrets: Mapping[str, str], directory: Path) -> list[Path]:
    paths = []
    for name in known_secrets(secrets):
        paths.append(directory / name.removeprefix("RS3GW_").lower())
        write_durably(paths[-1], secrets[name])
    return paths


def read_file(file: IO[bytes], key: BackupKey, consumer: Consumer) -> Summary:
    return summarize(partial(_read_records, file, key), consumer)


def summarize(reader: Reader, consumer: Consumer) -> Summary:
    try:
        totals = reader(consumer)
    except BackupDamaged as error:
        raise DamagedBackup(str(error)) from None
    return Summary.of(consumer.manifest, totals)


def _read_records(file: IO[bytes], key: BackupKey, consumer: Consumer) -> Totals:
    head = file.read(backup_encryption.HEAD_BYTES)
    finder = ImportFinder(consumer)
    try:
        totals = read(backup_encryption.unseal(head, _chunks(file), key), finder)
    except _IndexRead:
        _add_found_imports(consumer, finder)
        raise
    _add_found_imports(consumer, finder)
    return totals


def _add_found_imports(consumer: Consumer, finder: ImportFinder) -> None:
    """Add the unfinished imports that `finder` has found to the consumer's manifest.

    Only a backup with an index from a release before 0.6.0 needs this. Other manifests stay as they
    are.
    """
    if IMPORTING not in consumer.manifest and has_index(consumer.manifest):
        consumer.manifest = {**consumer.manifest, IMPORTING: finder.buckets()}


class Restorer(Consumer):
    """Restores a backup into this node, in a transaction that ends with `stack`."""

    loader: tables.Loader

    def __init__(self, stack: ExitStack, *, saves_room: bool = False) -> None:
        self._stack, self._saves_room = stack, saves_room
        self.garbage: dict[str, float] = {}

    def on_manifest(self, manifest: Mapping[str, Any]) -> None:
        self.manifest = manifest
        self._stack.enter_context(stored_secrets.adopted(manifest))
        _require_compatible(manifest)
        if has_index(manifest) and not manifest["has_bodies"]:
            disk_restore.require_surviving_disks(manifest)
        self._stack.enter_context(disk_restore.prepared_disks(manifest))
        self._bodies = RestoredBodies(str(manifest["node_id"]))
        models = tables.migrate_to_backup_schema(manifest["tables"])
        if self._saves_room:
            self._stack.enter_context(direct_writes.without_log(connection))
        self._stack.enter_context(transaction.atomic())
        self.loader = tables.Loader(has_index=has_index(manifest), models_of=models)
        journal_notes.remove_triggers()
        self.loader.clear()

    def on_rows(self, table: str, columns: Sequence[str], rows: Sequence[Sequence[Any]]) -> None:
        if table == body_inventory.GARBAGE:
            self.garbage.update((str(row[0]), float(row[1])) for row in rows)
        else:
            self.loader.insert_rows(table, columns, rows)

    def on_body(self, sha256: str, chunks: Iterable[bytes]) -> None:
        # Skip the bodies that no row refers to. Backups from builds before commit 807d75d1 may have
        # the files of deleted objects too.
        if body_references.is_referenced(sha256) and not self._bodies.is_on_disks(sha256):
            self._bodies.store(sha256, chunks)
        else:
            deque(chunks, maxlen=0)


def restore(file: IO[bytes], key: BackupKey, *, is_replacing: bool) -> Summary:
    summary = restore_from(partial(_read_records, file, key), is_replacing=is_replacing)
    if has_index(summary.manifest):
        restored_versions.remember()
    return summary


def restore_from(reader: Reader, *, is_replacing: bool) -> Summary:
    """Turn this node into the one in a backup; after an error, nothing has changed.

    It is unconfirmed until a person or its region confirms it.
    """
    summary, garbage = replace_database(reader, is_replacing=is_replacing)
    newer_index.note_restore(summary.manifest["created_at"] if has_index(summary.manifest) else "")
    unknown_report.plan_search()
    location_fill.finish()
    body_inventory.forget_garbage(garbage)
    return summary


def replace_database(
    reader: Callable[[Restorer], Totals],
    *,
    is_replacing: bool,
    reason: str = node_confirmation.RESTORED,
    saves_room: bool = False,
) -> tuple[Summary, Mapping[str, float]]:
    """Replace the node's database and identity by a backup's, as the first part of a restore.

    The node is marked as unconfirmed, and gets a new writer ID. Other nodes may know changes that
    it made after the backup, under the numbers that it would otherwise use again. In a region, it
    then joins like a node with a new disk.

    Args:
        reader: Passes the backup's contents to the `Restorer` that it is given.
        is_replacing: Whether an existing node may be overwritten.
        reason: The text that tells the operator why the node is unconfirmed.
        saves_room: Whether SQLite writes the index only once, for a disk that may be nearly full.

    Returns:
        The summary of the backup, and the bodies that the backup lists as garbage.
    """
    require_stopped()
    if path_checks.exists(identity.path()) and not is_replacing:
        raise BackupError(
            f"There is a node in {settings.RS3GW_DATA_DIR} already. Use --replace to overwrite "
            "its people, settings and objects with those of the backup."
        )
    try:
        with _mark_node_unconfirmed(reason), ExitStack() as stack:
            consumer = Restorer(stack, saves_room=saves_room)
            summary = summarize(lambda _: reader(consumer), consumer)
            consumer.loader.reset_sequences()
            node_id = str(consumer.manifest["node_id"])
            is_older = summary.manifest["tables"] != tables.last_migrations()
            if not is_older:
                _propose_new_identity(node_id)
    except DatabaseError as error:
        if direct_writes.is_disk_full(error):
            raise BackupError(
                f"The index does not fit into {settings.RS3GW_DATA_DIR}. Make room there, or run "
                "the restore and the node with RS3GW_DATA_DIR on a disk that has room."
            ) from None
        raise BackupError(f"The backup is inconsistent: {error}") from None
    opening.resume_at_next_use()
    if is_older:
        _upgrade(node_id)
    restored_versions.forget()
    region_settings.adopt()
    identity.adopt_proposed()
    data_location.record()
    disk_restore.rewrite_markers(node_id)
    body_inventory.recover_from_trash()
    clock_shards.shard_count.cache_clear()
    return summary, consumer.garbage


def _propose_new_identity(node_id: str) -> None:
    """Take a new writer id; should this process die after the commit, the next start adopts it."""
    node = Identity(node_id=node_id, actor=ids.new_actor())
    identity.propose(node)
    writer_ids.switch_writer_id(node.actor)


def _upgrade(node_id: str) -> None:
    """Migrate the backup's rows, as the first start after an upgrade does."""
    actor = ClockShard.objects.values_list("actor", flat=True).get(shard=0)
    identity.write(Identity(node_id=node_id, actor=actor))
    call_command("migrate", verbosity=0, interactive=False)
    with transaction.atomic():
        _propose_new_identity(node_id)


@contextmanager
def _mark_node_unconfirmed(reason: str) -> Iterator[None]:
    """Mark this node before its data changes; an error undoes the mark, a crash does not."""
    before = node_confirmation.unconfirmed_mark()
    node_confirmation.mark_unconfirmed(reason=reason)
    try:
        yield
    except Exception:
        node_confirmation.save(before)
        raise


def require_stopped() -> None:
    host, _, port = settings.RS3GW_BIND_ADDR.rpartition(":")
    host = {"0.0.0.0": "127.0.0.1", "[::]": "::1"}.get(host, host.strip("[]"))  # noqa: S104
    try:
        with connection_guard.only_reading():
            socket.create_connection((host, int(port)), timeout=1).close()
    except OSError:
        return
    raise BackupError(
        f"A process is listening at {settings.RS3GW_BIND_ADDR}: stop the node's web process and "
        "worker."
    )


def _require_compatible(manifest: Mapping[str, Any]) -> None:
    release = (
        f"The backup was made by release {manifest.get('release')} and this is "
        f"{settings.RS3GW_VERSION}, whose tables differ."
    )
    if not tables.are_migrations_known(manifest.get("tables")):
        raise BackupError(f"{release} Restore it with that release.")
    if tables.is_schema_newer_than(manifest["tables"]):
        raise BackupError(
            f"{release} Restore it into an empty data directory and database: this node's tables "
            "are newer."
        )
    name = settings.RS3GW_CLUSTER_NODE_ID
    if name and name != manifest.get("node_id"):
        raise BackupError(
            f"The backup belongs to the node {manifest.get('node_id')!r}, and "
            f"RS3GW_CLUSTER_NODE_ID is {name!r}. Give the node its old name."
        )
    # The backup's secret key may be one of the fallback keys by now.
    known = set().union(
        *(_nonempty_lines(getattr(settings, setting)) for setting in _SECRETS.values())
    )
    missing = [
        name for name in _SECRETS if not _nonempty_lines(manifest["secrets"].get(name)) <= known
    ]
    if missing:
        raise BackupError(
            f"The backup was made with a different {' and '.join(missing)}, and its secrets "
            "cannot be decrypted without that. `rs3gw backup secrets` writes the original values "
            "to files: use those."
        )


def _nonempty_lines(text: object) -> set[str]:
    return {line.strip() for line in str(text or "").splitlines() if line.strip()}
