"""Moves the finished temporary files of a body into place, and records them in the database.

This is the last step of storing a *body*, the bytes of an object, on one node. `segment_writes` has
written and synced the temporary files before. `NewFiles` then renames the files, and gives each
file a *row* in the node's table of files, which says on which disk the file lies.

A body is named by its SHA-256. Its files are whole copies, or pieces of an erasure code of which
any `k` restore the body. `Piece(k, number)` names a file of either kind. Whole copies have k = 1,
and the node's first copy is `WHOLE`. A `Folder` is the place for such files on one disk.

Two things can go wrong in this step:

- The node may already have files of the same body on other disks, or receive them at the same
  moment. The new files then replace the older files under a lock, and all rows of the body change
  in one transaction. So the files never end up on fewer *devices* (groups of disks that fail
  together) than before.
- The process may die between renaming a file and committing its row. So the file first gets a
  *mark* (see `file_marks`): an empty file by which it is found after a crash. The mark is removed
  once the row is committed.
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
_Arrivals = Mapping[Piece, tuple[Folder, Path]]


class NewFiles:
    """The new files of one body on this node, which all have the same size.

    Call `install` to move the files into place, and then `record` to commit their rows. A caller
    that stores the object in a transaction between the two may call `record_in_transaction` in that
    transaction, so that `record` needs no further commit.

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
        # Whether files are in place whose rows are not committed yet.
        self._lacks_rows = False
        self.error: OSError | None = None
        # A client's write on a lone node needs no marks. Its rows are committed together with the
        # object, so no object can exist for files that have not got their rows.
        self._needs_marks = not is_lone_node or terms.purpose is Purpose.REPAIR
        self._marks: dict[Piece, file_marks.Mark] = {}

    def install(self, files: Mapping[Piece, TemporaryFile]) -> None:
        """Move the temporary files into place, and delete those that are not moved.

        A file that cannot be moved raises nothing. It is left out of `folders`, and sets `error`.

        Raises:
            OSError: Another process is busy with this body.
            BodyStoreDown: The node stores bodies at an S3 endpoint, and the upload was not
                confirmed.
        """
        try:
            self._install(self._on_working_disks(files))
        finally:
            # In all other cases every file was renamed, so no temporary file is left.
            if self.has_older_files or len(self.folders) < len(files):
                segment_writes.discard(files.values())

    def record_in_transaction(self) -> None:
        """Add the files' rows to the caller's transaction. Call `record` afterwards in any case."""
        rows = self._rows() if self._lacks_rows else []
        # `record_first` adds a row unless the file has one, and returns whether it did.
        were_added = [body_locations.record_first(disk, name, size) for name, disk, size in rows]
        # `_lacks_rows` is cleared only when the transaction commits, so it survives a rollback.
        # If any file had a row already, `_lacks_rows` stays set, and `record` replaces the rows.
        if were_added and all(were_added):
            database.thread_connection().on_commit(self._mark_recorded)

    def record(self) -> None:
        """Commit the files' rows, unless a transaction of the caller has already added them."""
        if self._lacks_rows:
            # `commit.run` calls the function in a write transaction. If that adds all rows, the
            # commit clears `_lacks_rows`, through `_mark_recorded`.
            commit.run(self.record_without_object)
        if self._lacks_rows:
            # A row existed already, because another request has stored the same body at the same
            # time. If all files of this request are still there, their rows replace the others.
            # If one is gone, the existing rows stay, and no error is raised. Any marks stay too, so
            # that a background task later finds the files that have no row.
            with self._exclusively(self.folders):
                if self._are_all_on_disk():
                    self._replace_rows()
            self._lacks_rows = False

    def record_without_object(self) -> None:
        """Do `record_in_transaction` in a transaction that stores no object, and save the time.

        At a start, the node must know the time of its database's newest change, because files from
        after that time may be unknown to the database. A new object records that time by itself.
        Without an object, `note_change` records it.
        """
        if self._lacks_rows:
            self.record_in_transaction()
            first_folder = next(iter(self.folders.values()))
            disk_totals.note_change(first_folder.id)

    def _are_all_on_disk(self) -> bool:
        """Return whether every installed file still exists."""
        for piece, folder in self.folders.items():
            path = folder.file_name(piece.file_name(self.sha256))
            if folder.stat(path) is None:
                return False
        return True

    def _mark_recorded(self) -> None:
        """Note that the rows are committed, and remove the marks of the installed files.

        A file that could not be installed keeps its mark, because it may still appear on its disk.
        """
        self._lacks_rows = False
        for piece in self.folders.keys() & self._marks.keys():
            self._marks.pop(piece).remove()

    def _rows(self) -> list[tuple[str, str, int]]:
        """Return the name, the disk's ID and the size of each file that is in place."""
        files = sorted(self.folders.items())
        return [
            (piece.file_name(self.sha256), folder.id, self._file_bytes) for piece, folder in files
        ]

    def _on_working_disks(self, files: Mapping[Piece, TemporaryFile]) -> _Arrivals:
        """Return those of the temporary files whose disks still take files.

        A disk may have been drained (emptied), or have failed, while the body arrived.
        """
        arrivals = {}
        for piece, file in files.items():
            folder = body_locations.folder_of(file.disk)
            disk = folder.disk if folder else None
            is_drained = disk is not None and disk.use == DiskUse.DRAINED
            if folder and folder.is_working and not is_drained:
                arrivals[piece] = folder, Path(file.path_in(folder))
            else:
                self.error = no_disk_error()
        return arrivals

    def _install(self, arrivals: _Arrivals) -> None:
        """Move files into place.

        If the node has older files of the body, the rows are replaced at once, under the same lock.
        Otherwise no lock is taken, and the rows are left to `record`.
        """
        if settings.RS3GW_BODY_ENDPOINT is not None and list(arrivals) == [WHOLE]:
            # This node keeps its bodies at an S3 endpoint, where each body has a single copy.
            # `blobs.install_file` stores and records that copy, so `record` has nothing to do.
            folder, path = arrivals[WHOLE]
            blobs.install_file(folder, path, self.sha256)
            self.folders = {WHOLE: folder}
            return
        older = self._recorded()
        self.has_older_files = bool(older)
        arrivals = self._beside_older(arrivals, older)
        if not older:
            self._move(arrivals)
            self._lacks_rows = bool(self.folders)
            return
        with self._exclusively({piece: folder for piece, (folder, _) in arrivals.items()}):
            self._move(arrivals)
            self._replace_rows()

    def _recorded(self) -> dict[Piece, str]:
        """Return the ID of the disk of each file that the table lists for this body."""
        return body_locations.files_of([self.sha256]).get(self.sha256, {})

    def _beside_older(self, arrivals: _Arrivals, older: Mapping[Piece, str]) -> _Arrivals:
        """Return the files to install, given the body's older files on this node.

        A new file replaces the older file with the same `Piece`. There are three cases:

        - A repair has chosen its disks with the older files in mind, so all its files are kept.
        - Whole copies are renumbered so that they replace older copies.
        - Coded pieces are all kept if they replace all older pieces. Otherwise a piece is left out
          if it would replace an older piece on another disk.

        Args:
            older: The ID of the disk of each file that the node has already.
        """
        # All arriving files have the same `k`, so any of them tells it.
        k = min(arrivals, default=WHOLE).k
        working = body_locations.working_ids() if older else ()
        # Only older files of the same code, and on working disks, matter.
        older = {piece: disk for piece, disk in older.items() if piece.k == k and disk in working}
        if self._terms.purpose is Purpose.REPAIR:
            return arrivals
        if k == 1:
            # The table may list a first copy whose file is lost. Forget such a copy, so that a new
            # copy becomes `WHOLE`.
            if WHOLE in older and not blobs.is_on_disk(self.sha256):
                del older[WHOLE]
            return _number_copies(list(arrivals.values()), older, staying=self._terms.apart_from)
        replaces_all_older = older.keys() <= arrivals.keys()
        if replaces_all_older:
            return arrivals
        # Some older pieces stay. A piece that changed its disk could end up on the disk of one of
        # them, so install only the pieces that are new or that keep their disk.
        return {
            piece: (folder, path)
            for piece, (folder, path) in arrivals.items()
            if piece not in older or older[piece] == folder.id
        }

    def _create_mark(self, piece: Piece, folder: Folder) -> None:
        """Mark a file as possibly lacking its row, so that it is found after a crash."""
        self._marks[piece] = file_marks.mark_for(folder.id, piece.file_name(self.sha256))
        self._marks[piece].create()

    def _move(self, arrivals: _Arrivals) -> None:
        """Rename the files on all disks in parallel, and set `folders` and `error`."""
        # With older files, `_install` commits the rows without the object, so even a client's write
        # on a lone node needs marks.
        if self.has_older_files or self._needs_marks:
            for piece, (folder, _) in arrivals.items():
                self._create_mark(piece, folder)
        jobs = {
            piece: (folder, partial(blobs.move_here, folder, path, piece.file_name(self.sha256)))
            for piece, (folder, path) in arrivals.items()
        }
        # `may_lose` is the number of files that may be given up because their disks are slow.
        results = parallel_disks.run(jobs, may_lose=self._terms.may_lose)
        for piece, result in results.items():
            folder, _ = arrivals[piece]
            if not isinstance(result, OSError):
                self.folders[piece] = folder
                continue
            self.error = result
            # A slow disk may still rename the file after the write has gone on without it.
            self._create_mark(piece, folder)
            if not isinstance(result, FileNotFoundError):
                folder.report_write_error(result)

    @contextmanager
    def _exclusively(self, folders: Mapping[Piece, Folder]) -> Iterator[None]:
        """Hold the locks of the body and of these files; at the end, delete replaced files.

        `folders` has the folder of each new file. An older file is replaced if it has the same name
        as a new file, but lies on another disk. The older file gets a mark before the `with` block
        runs, and is deleted after the block if the new file is in place.

        Raises:
            BodyLocked: Another writer has held one of the locks for too long. This is the `OSError`
                that `install` names, and `record` can raise it too.
        """
        lock = NamedLock(body_locations.LOCK_NAME, f"files {self.sha256}")
        # Do not hold a pooled database connection while waiting for the locks.
        database.release_connections()
        with ExitStack() as locks:
            if not lock.acquire(body_locations.LOCK_SECONDS_MAX):
                raise body_locations.BodyLocked
            locks.callback(lock.release)
            former_disks = self._recorded()
            for piece, folder in folders.items():
                name = piece.file_name(self.sha256)
                locks.enter_context(body_locations.BodyLock(folder, name))
                body_locations.mark_former_copy(name, former_disks.get(piece, ""), folder.id)
            yield
            for piece in self.folders:
                if piece not in former_disks or former_disks[piece] == folders[piece].id:
                    continue
                former_folder = body_locations.folder_of(former_disks[piece])
                if former_folder:
                    body_locations.delete_spare_copy(former_folder, piece.file_name(self.sha256))

    def _replace_rows(self) -> None:
        """Commit the rows of the new files, in place of any older rows with the same names."""
        body_locations.record_all(self._rows())
        self._mark_recorded()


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
    arrivals: Collection[tuple[Folder, Path]],
    older: Mapping[Piece, str],
    staying: Collection[Piece],
) -> _Arrivals:
    """Give each arriving whole copy its number, and so decide which older copy it replaces.

    A new copy replaces the older copy whose number it gets. If an older copy is on the same device,
    the new copy gets that copy's number. Any other new copy gets the lowest number that no new copy
    and no `staying` copy has. So it replaces an older copy on another device if that copy has this
    number, and otherwise adds a copy.

    Args:
        older: The disk of each copy that the node has already.
        staying: Older copies that must not be replaced from another device.
    """
    device_by_disk = disk_devices.by_disk() if older else {}
    numbered: dict[Piece, tuple[Folder, Path]] = {}
    unnumbered = []
    for folder, path in arrivals:
        device = disk_devices.device_of(folder) if older else None
        on_same_device = [
            piece for piece, disk in older.items() if device_by_disk.get(disk) == device
        ]
        if on_same_device:
            numbered[min(on_same_device)] = folder, path
        else:
            unnumbered.append((folder, path))
    # The whole copies number 0, 1, 2 and so on, without an end.
    all_copies = (Piece(1, number) for number in count())
    free = (piece for piece in all_copies if piece not in numbered and piece not in staying)
    numbered |= dict(zip(free, unnumbered, strict=False))
    if numbered and WHOLE not in older and WHOLE not in numbered:
        # Reads and other nodes ask for the first copy, so one of the copies must be `WHOLE`.
        numbered[WHOLE] = numbered.pop(min(numbered))
    return numbered
