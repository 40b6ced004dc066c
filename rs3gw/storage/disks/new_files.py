"""Moves the finished temporary files of a body into place, and records them in the database.

This is the last step of storing a *body*, the bytes of an object, on one node. A body is named by
its SHA-256. Its files are whole copies, or pieces of an erasure code of which any `k` restore the
body. `Piece(k, number)` names a file of either kind. Whole copies have k = 1, and the node's first
copy is `WHOLE`. A `Folder` is the place for such files on one disk.

Normally the node does not have the body yet, and the caller takes two steps with a `NewFiles`:

1. `install` renames the temporary files, which are already written and synced.
2. `record` commits a database *row* for each file, which says on which disk the file lies.

The process may die between these steps. So before a file is renamed, it gets a *mark*: an empty
file by which a background task finds it after a crash. The mark is removed once the row exists.

The node may already have *older files* of the body, for example when the same bytes are uploaded
twice. A new file then replaces the older file with the same `Piece`, and `install` does both steps
under a lock. Say that a piece lies on disk A, and arrives again on disk B:

1. The new file is renamed into place on B.
2. The piece's row is changed from A to B, in one transaction with the rows of the other new files.
3. The file on A is deleted. It has become a *spare copy*: a file whose row names another disk.

Any process may delete a spare copy. Between steps 1 and 2 the new file on B looks like one, so the
lock also protects that file. The rows change all at once so that the body never ends up on fewer
*devices* (groups of disks that fail together) than before.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import count
from pathlib import Path

from django.conf import settings

from rs3gw.common import database
from rs3gw.common.named_locks import NamedLock
from rs3gw.storage import commit
from rs3gw.storage.core.disk_states import DiskUse
from rs3gw.storage.core.pieces import WHOLE, Piece
from rs3gw.storage.disks import (
    blobs,
    body_locations,
    disk_devices,
    disk_totals,
    file_marks,
    parallel_disks,
    segment_writes,
)
from rs3gw.storage.disks.body_folders import Folder
from rs3gw.storage.disks.incoming_files import no_disk_error
from rs3gw.storage.disks.segment_writes import Purpose, TemporaryFile, Terms

# The folder and the temporary path of each file that is to be moved into place.
_FilesToInstall = Mapping[Piece, tuple[Folder, Path]]


class NewFiles:
    """The new files of one body on this node, which all have the same size.

    Call `install`, and then `record`. Between the two calls, the rows of a new body are *pending*.
    A caller can save a commit by adding them to a transaction of its own, with one of two methods:

    - `record_in_transaction` is for the transaction that stores the object.
    - `record_without_object` is for any other transaction.

    Attributes:
        folders: The folder of each file that is in place. A whole copy may have got another number
            than it arrived with.
        has_older_files: Whether the node had files of this body before.
        error: The last reason why a file could not be moved into place.
    """

    def __init__(
        self, sha256: str, file_bytes: int, terms: Terms, *, is_lone_node: bool = False
    ) -> None:
        """Prepare to install the files; nothing is moved yet.

        Args:
            file_bytes: The size of each file.
            terms: The options of this write, such as whether it is for a client or for a repair.
            is_lone_node: Whether this node is the only node of its cluster.
        """
        self.sha256, self._file_bytes, self._terms = sha256, file_bytes, terms
        self.folders: dict[Piece, Folder] = {}
        self.has_older_files = False
        self._has_pending_rows = False
        self.error: OSError | None = None
        # A client's write of a new body on a lone node needs no marks. Its rows are committed
        # together with the object, so a crash cannot leave an object whose files lack rows.
        self._needs_marks_for_new_body = not is_lone_node or terms.purpose is Purpose.REPAIR
        self._marks: dict[Piece, file_marks.Mark] = {}

    def install(self, files: Mapping[Piece, TemporaryFile]) -> None:
        """Move the temporary files into place, and delete any temporary files that are left.

        A file that cannot be moved raises nothing. It is left out of `folders`, and sets `error`.

        Raises:
            BodyLocked: Another writer has held the body's locks for too long. It is an `OSError`.
            BodyStoreDown: The node stores bodies at an S3 endpoint, and the upload was not
                confirmed.
        """
        try:
            self._install_files(self._files_on_working_disks(files))
        finally:
            # Skip the cleanup in the normal case: a new body whose files were all renamed.
            if self.has_older_files or len(self.folders) < len(files):
                segment_writes.discard(files.values())

    def record_in_transaction(self) -> None:
        """Add the pending rows to the caller's transaction. Call `record` afterwards anyway."""
        rows = self._rows_of_installed_files() if self._has_pending_rows else []
        # `record_first` adds a row unless the file has one, and returns whether it did.
        were_added = [body_locations.record_first(disk, name, size) for name, disk, size in rows]
        # Only a commit of all rows ends the pending state. After a rollback, or if any file had a
        # row already, `record` writes all rows again.
        if were_added and all(were_added):
            database.thread_connection().on_commit(self._on_rows_committed)

    def record(self) -> None:
        """Commit the files' rows, if they are still pending.

        Raises:
            BodyLocked: As in `install`.
        """
        if self._has_pending_rows:
            # The normal case: insert the rows. If no file had a row yet, the commit calls
            # `_on_rows_committed`, which clears `_has_pending_rows`.
            commit.run(self.record_without_object)
        if self._has_pending_rows:
            # The insert met a row of a concurrent request that has stored the same body. Treat that
            # request's files as older files, and replace them.
            with self._replacing_older_files(self.folders):
                # Before the lock was taken, a new file may have been deleted as a spare copy. Then
                # keep the other request's rows, and leave the marks to the background task.
                if self._are_all_on_disk():
                    self._replace_rows()
            self._has_pending_rows = False

    def record_without_object(self) -> None:
        """Add the pending rows to a transaction of the caller that stores no object."""
        if self._has_pending_rows:
            self.record_in_transaction()
            # Record the time of this change, as storing an object would. After a restart, that time
            # tells the node which files are newer than the database, and so may lack rows.
            # Only the newest time of all disks counts, so any disk will do.
            first_folder = next(iter(self.folders.values()))
            disk_totals.note_change(first_folder.id)

    def _are_all_on_disk(self) -> bool:
        """Return whether every installed file still exists."""
        for piece, folder in self.folders.items():
            path = folder.file_name(piece.file_name(self.sha256))
            if folder.stat(path) is None:
                return False
        return True

    def _on_rows_committed(self) -> None:
        """Note that the rows are committed, and remove the marks of the installed files.

        A file that could not be installed keeps its mark, because it may still appear on its disk.
        """
        self._has_pending_rows = False
        for piece in self.folders.keys() & self._marks.keys():
            self._marks.pop(piece).remove()

    def _rows_of_installed_files(self) -> list[tuple[str, str, int]]:
        """Return the name, the disk's ID and the size of each file that is in place."""
        files = sorted(self.folders.items())
        return [
            (piece.file_name(self.sha256), folder.id, self._file_bytes) for piece, folder in files
        ]

    def _files_on_working_disks(self, files: Mapping[Piece, TemporaryFile]) -> _FilesToInstall:
        """Return the temporary files whose disks still accept new files; set `error` for the rest.

        A disk may have been drained (emptied), or have failed, while the body arrived.
        """
        arriving = {}
        for piece, file in files.items():
            folder = body_locations.folder_of(file.disk)
            disk = folder.disk if folder else None
            is_drained = disk is not None and disk.use == DiskUse.DRAINED
            if folder and folder.is_working and not is_drained:
                arriving[piece] = folder, Path(file.path_in(folder))
            else:
                self.error = no_disk_error()
        return arriving

    def _install_files(self, arriving: _FilesToInstall) -> None:
        """Move the arriving files into place; if there are older files, commit the rows too."""
        if settings.RS3GW_BODY_ENDPOINT is not None and list(arriving) == [WHOLE]:
            # This node keeps its bodies at an S3 endpoint, where each body has a single copy.
            # `blobs.install_file` stores and records that copy, so `record` has nothing to do.
            folder, path = arriving[WHOLE]
            blobs.install_file(folder, path, self.sha256)
            self.folders = {WHOLE: folder}
            return
        older_disks = self._recorded_disks()
        self.has_older_files = bool(older_disks)
        arriving = self._choose_files_to_install(arriving, older_disks)
        if not older_disks:
            self._mark_and_rename(arriving)
            self._has_pending_rows = bool(self.folders)
            return
        with self._replacing_older_files(
            {piece: folder for piece, (folder, _) in arriving.items()}
        ):
            self._mark_and_rename(arriving)
            self._replace_rows()

    def _recorded_disks(self) -> dict[Piece, str]:
        """Return the ID of the disk of each file of this body that has a row."""
        return body_locations.files_of([self.sha256]).get(self.sha256, {})

    def _choose_files_to_install(
        self, arriving: _FilesToInstall, older_disks: Mapping[Piece, str]
    ) -> _FilesToInstall:
        """Return the files to install, given the body's older files on this node.

        - A repair installs all files, because it has chosen its disks with the older files in mind.
        - Whole copies are all installed, but may be renumbered (see `_number_copies`).
        - Coded pieces are all installed if they replace all older pieces. Otherwise no piece may
          change its disk. For example, pieces 0 and 1 lie on disks A and B, and only piece 0
          arrives, on B. Installing it would leave both pieces on B, so it is left out.

        Args:
            older_disks: The ID of the disk of each older file.
        """
        # All arriving files have the same `k`, so any of them tells it.
        k = min(arriving, default=WHOLE).k
        working_disk_ids = body_locations.working_ids() if older_disks else ()
        # Only older files of the same code, and on working disks, matter.
        older_disks = {
            piece: disk
            for piece, disk in older_disks.items()
            if piece.k == k and disk in working_disk_ids
        }
        if self._terms.purpose is Purpose.REPAIR:
            return arriving
        if k == 1:
            # The first copy may have a row although its file is lost. Forget such a copy, so that a
            # new copy becomes `WHOLE`.
            if WHOLE in older_disks and not blobs.is_on_disk(self.sha256):
                del older_disks[WHOLE]
            # A write that only adds missing copies lists the existing copies in `apart_from`.
            return _number_copies(
                list(arriving.values()), older_disks, copies_to_keep=self._terms.apart_from
            )
        replaces_all_older = older_disks.keys() <= arriving.keys()
        if replaces_all_older:
            return arriving
        # Install only the pieces that are new or that keep their disk.
        return {
            piece: (folder, path)
            for piece, (folder, path) in arriving.items()
            if piece not in older_disks or older_disks[piece] == folder.id
        }

    def _create_mark(self, piece: Piece, folder: Folder) -> None:
        """Mark a file as possibly lacking its row, so that the file is found after a crash."""
        self._marks[piece] = file_marks.mark_for(folder.id, piece.file_name(self.sha256))
        self._marks[piece].create()

    def _mark_and_rename(self, arriving: _FilesToInstall) -> None:
        """Mark the files if needed, rename them in parallel, and set `folders` and `error`."""
        # With older files, the rows are committed without the object, so even a client's write on a
        # lone node needs marks.
        if self.has_older_files or self._needs_marks_for_new_body:
            for piece, (folder, _) in arriving.items():
                self._create_mark(piece, folder)
        jobs = {
            piece: (folder, partial(blobs.move_here, folder, path, piece.file_name(self.sha256)))
            for piece, (folder, path) in arriving.items()
        }
        # `may_lose` is the number of files that may be given up because their disks are slow.
        results = parallel_disks.run(jobs, may_lose=self._terms.may_lose)
        for piece, result in results.items():
            folder, _ = arriving[piece]
            if not isinstance(result, OSError):
                self.folders[piece] = folder
                continue
            self.error = result
            # A slow disk may still rename the file later, so make sure that the file has a mark.
            self._create_mark(piece, folder)
            if not isinstance(result, FileNotFoundError):
                folder.report_write_error(result)

    @contextmanager
    def _replacing_older_files(self, target_folders: Mapping[Piece, Folder]) -> Iterator[None]:
        """Lock the body for a block that replaces its rows, and then delete the replaced files.

        The rename overwrites an older file on the same disk. An older file on another disk is
        deleted after the block, provided that the block has made it a spare copy.

        Args:
            target_folders: The folder of each new file, whether or not it has been moved there yet.
        """
        # This lock lets only one writer at a time replace files of the body.
        lock = NamedLock(body_locations.LOCK_NAME, f"files {self.sha256}")
        # Do not hold a pooled database connection while waiting for the locks.
        database.release_connections()
        with ExitStack() as locks:
            if not lock.acquire(body_locations.LOCK_SECONDS_MAX):
                raise body_locations.BodyLocked
            locks.callback(lock.release)
            older_disks = self._recorded_disks()
            for piece, folder in target_folders.items():
                name = piece.file_name(self.sha256)
                # This lock keeps the new file from being deleted as a spare copy.
                locks.enter_context(body_locations.BodyLock(folder, name))
                # Mark an older file on another disk ("" if there is no older file), in case of a
                # crash. `delete_spare_copy` removes that mark.
                body_locations.mark_former_copy(name, older_disks.get(piece, ""), folder.id)
            yield
            for piece in self.folders:
                if piece not in older_disks or older_disks[piece] == target_folders[piece].id:
                    continue
                older_folder = body_locations.folder_of(older_disks[piece])
                if older_folder:
                    body_locations.delete_spare_copy(older_folder, piece.file_name(self.sha256))

    def _replace_rows(self) -> None:
        """Commit the rows of the new files, in place of any older rows with the same names."""
        body_locations.record_all(self._rows_of_installed_files())
        self._on_rows_committed()


def record_together(bodies: Collection[NewFiles]) -> None:
    """Commit the rows of the new files of several bodies, in one transaction where possible."""
    # All requests add their rows in the same order, so that two requests cannot deadlock.
    ordered = sorted(bodies, key=lambda files: files.sha256)

    def record_all() -> None:
        for files in ordered:
            files.record_without_object()

    if len(ordered) > 1:
        commit.run(record_all)
    # `record` does what is left: the commit for a single body, or replacing rows that existed.
    for files in ordered:
        files.record()


def _number_copies(
    arriving: Collection[tuple[Folder, Path]],
    older_disks: Mapping[Piece, str],
    copies_to_keep: Collection[Piece],
) -> _FilesToInstall:
    """Return the arriving whole copies, each under the `Piece` that it is to be stored as.

    A new copy replaces the older copy with the same number. The numbers are chosen as follows:

    - A new copy on the device of an older copy gets that copy's number.
    - Any other new copy gets the lowest number that no new copy and none of `copies_to_keep` has.

    For example, the older copy 0 is on device A, and a new copy arrives on device B. The new copy
    becomes copy 1 if copy 0 is in `copies_to_keep`. Otherwise it replaces copy 0.

    Args:
        older_disks: The ID of the disk of each older copy.
    """
    device_by_disk = disk_devices.by_disk() if older_disks else {}
    numbered: dict[Piece, tuple[Folder, Path]] = {}
    unnumbered = []
    for folder, path in arriving:
        device = disk_devices.device_of(folder) if older_disks else None
        on_same_device = [
            piece for piece, disk in older_disks.items() if device_by_disk.get(disk) == device
        ]
        if on_same_device:
            numbered[min(on_same_device)] = folder, path
        else:
            unnumbered.append((folder, path))
    all_numbers = (Piece(1, number) for number in count())
    free_numbers = (
        piece for piece in all_numbers if piece not in numbered and piece not in copies_to_keep
    )
    numbered |= dict(zip(free_numbers, unnumbered, strict=False))
    if numbered and WHOLE not in older_disks and WHOLE not in numbered:
        # Reads and other nodes ask for the first copy, so one of the copies must be `WHOLE`.
        numbered[WHOLE] = numbered.pop(min(numbered))
    return numbered
