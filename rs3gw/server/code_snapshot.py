"""Keeps the code that a node imports on first use, so that it never mixes two releases.

An upgrade replaces the files while the node still runs. Compressed, its unused modules take a
tenth of the memory that they take once imported.
"""

import contextlib
import marshal
import os
import struct
import sys
from collections.abc import Iterable, Iterator
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import MAGIC_NUMBER, cache_from_source, spec_from_file_location
from pathlib import Path
from types import CodeType

import zstandard

from rs3gw.common import path_checks

# No request runs them.
SKIPPED_FOLDERS = frozenset({"management", "migrations", "devcluster", "__pycache__"})


class _KeptModule(SourceFileLoader):
    def __init__(self, name: str, path: str, compressor: zstandard.ZstdCompressor) -> None:
        super().__init__(name, path)
        compressed = compressor.compress(self._cached() or marshal.dumps(super().get_code(name)))
        # A copy, because zstandard's result occupies as much memory as its input.
        self._compressed = bytes(memoryview(compressed))

    def _cached(self) -> bytes:
        """Return the code in `__pycache__`, unparsed, if it is that of the source (PEP 552)."""
        with contextlib.suppress(OSError, struct.error):
            source, stored = self.path_stats(self.path), self.get_data(cache_from_source(self.path))
            header = MAGIC_NUMBER + struct.pack("<3I", 0, int(source["mtime"]), source["size"])
            if stored.startswith(header):
                return stored.removeprefix(header)
        return b""

    def get_code(self, fullname: str) -> CodeType:
        code: CodeType = marshal.loads(zstandard.decompress(self._compressed))  # noqa: S302  (our own)
        return code


class CodeSnapshot:
    """An import finder for the modules of some packages, as they are when it is created."""

    def __init__(self, packages: Iterable[Path]) -> None:
        self._modules: dict[str, _KeptModule] = {}
        compressor = zstandard.ZstdCompressor(level=1)
        for package in packages:
            for name, path in _find_modules(str(package), package.name):
                if name not in sys.modules:
                    # The import reports the error, if the module is ever needed.
                    with contextlib.suppress(OSError, SyntaxError):
                        self._modules[name] = _KeptModule(name, path, compressor)

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        kept = self._modules.get(name)
        if kept is None:
            return None
        # The type stubs still demand `load_module`, which Python 3.15 has removed from loaders.
        return spec_from_file_location(name, kept.path, loader=kept)  # type: ignore[arg-type]


def _find_modules(folder: str, package: str) -> Iterator[tuple[str, str]]:
    for entry in list(os.scandir(folder)):
        if entry.name.endswith(".py"):
            yield f"{package}.{entry.name[:-3]}".removesuffix(".__init__"), entry.path
        elif entry.name not in SKIPPED_FOLDERS and path_checks.seems_to_exist(
            Path(entry, "__init__.py")
        ):
            yield from _find_modules(entry.path, f"{package}.{entry.name}")


def install() -> None:
    """Import this project's modules from a snapshot from now on."""
    packages = [Path(sys.modules[name].__path__[0]) for name in ("rs3gw", "cluster", "replication")]
    sys.meta_path.insert(0, CodeSnapshot(packages))
