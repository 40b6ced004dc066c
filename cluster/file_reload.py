"""Values that are loaded from files, and reloaded when the files change.

`get` checks the files at most once in `CHECK_SECONDS`. While they are unusable, for example when
only one of two has been replaced, the last value stays.
"""

import logging
import threading
from collections.abc import Callable, Sequence
from pathlib import Path

from rs3gw.common import clock
from rs3gw.common.errors import Rs3gwError

logger = logging.getLogger(__name__)
CHECK_SECONDS = 5.0
_FileSignatures = tuple[tuple[int, int, int], ...]


class ReloadingValue[T]:
    """A value that `make` loads from files; `make` raises an `Rs3gwError` for unusable ones."""

    def __init__(self, paths: Sequence[Path], make: Callable[[], T]) -> None:
        self._paths = tuple(paths)
        self._make = make
        self._lock = threading.Lock()
        self._made: tuple[T] | None = None
        self._stamp: _FileSignatures = ()
        self._checked_at = 0.0

    def get(self) -> T:
        """Return the value.

        Raises:
            Rs3gwError: The files cannot be used and never could.
        """
        made = self._made
        if made is not None and clock.monotonic() - self._checked_at < CHECK_SECONDS:
            return made[0]
        return self.reload()

    def reload(self) -> T:
        """Check the files now and return the value.

        Raises:
            Rs3gwError: The files cannot be used and never could.
        """
        with self._lock:
            self._checked_at = clock.monotonic()
            stamp = tuple(map(_file_signature, self._paths))
            if self._made is None:
                self._made = (self._make(),)
            elif stamp != self._stamp:
                self._reload_or_keep()
            self._stamp = stamp
            return self._made[0]

    def _reload_or_keep(self) -> None:
        names = ", ".join(path.name for path in self._paths)
        try:
            self._made = (self._make(),)
        except Rs3gwError as error:
            logger.error("%s: keeping the previous contents: %s", names, error)  # noqa: TRY400
        else:
            logger.info("%s: read again", names)


def _file_signature(path: Path) -> tuple[int, int, int]:
    try:
        found = path.stat()
    except OSError:
        return (0, 0, 0)
    return (found.st_ino, found.st_size, found.st_mtime_ns)
