"""Reads the files of pieces, and checks each block."""

import errno
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial

from rs3gw.storage.core import pieces
from rs3gw.storage.disks import file_sums
from rs3gw.storage.disks.body_folders import BodyFile, Folder, Wait

BLOCKS_PER_READ = 4
Run = Callable[[Callable[[], bytes]], bytes]


def read_blocks(
    folder: Folder, name: str, body_bytes: int, stripes: range, wait: Wait
) -> list[pieces.Block]:
    """Return the checked blocks of these stripes.

    It does not use the database, and raises `OSError` or `PieceDamaged`.
    """
    layout = pieces.stripes_of(name, body_bytes)
    start, end = layout.file_offset(stripes.start), layout.file_offset(stripes.stop)

    def read() -> list[pieces.Block]:
        file = folder.open_file(name)
        try:
            if os.fstat(file.fileno()).st_size != layout.file_bytes:
                raise pieces.PieceDamaged("it has the wrong size")
            if layout.k == 1:
                file_sums.verify_range_here(file, name, start, end - start)
            data = os.pread(file.fileno(), end - start, start)
            # Most pieces use the default seed for their checksums. Try that seed first, because
            # reading the seed from the header may cost a seek.
            with suppress(pieces.PieceDamaged):
                return pieces.split_blocks(name, body_bytes, stripes, data)
            seed = pieces.seed_in(os.pread(file.fileno(), pieces.HEADER.size, 0), name, body_bytes)
            return pieces.split_blocks(name, body_bytes, stripes, data, seed)
        finally:
            file.close_now()

    return folder.run(read, size_bytes=end - start, wait=wait)


def read_checked(file: BodyFile, name: str, file_bytes: int, run: Run) -> Iterator[bytes]:
    """Yield all of a coded piece's file; `run` calls the disk. Damage raises `OSError`."""
    with damage_as_os_error():
        header = run(partial(os.pread, file.fileno(), pieces.HEADER.size, 0))
        layout = pieces.stripes_of(name, pieces.body_size(name, header, file_bytes))
        seed = pieces.seed_in(header, name, layout.body_bytes)
        yield header
        for first in layout.all[::BLOCKS_PER_READ]:
            stripes = layout.all[first : first + BLOCKS_PER_READ]
            start, end = layout.file_offset(first), layout.file_offset(stripes.stop)
            data = run(partial(os.pread, file.fileno(), end - start, start))
            pieces.split_blocks(name, layout.body_bytes, stripes, data, seed)
            yield data


@contextmanager
def damage_as_os_error() -> Iterator[None]:
    try:
        yield
    except pieces.PieceDamaged as error:
        raise OSError(errno.EBADMSG, str(error)) from error
