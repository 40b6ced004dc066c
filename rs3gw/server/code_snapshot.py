"""Keeps the code that a node imports on first use, so that it never mixes two releases.

An upgrade replaces the files while the node still runs. Compressed, its unused modules take a
tenth of the memory that they take once imported.
"""

import contextlib
import marshal
import sys
from collections.abc import Iterable, Iterator
from importlib.machinery import ModuleSpec, SourceFileLoader
from importlib.util import spec_from_file_location
from pathlib import Path
from types import CodeType

import zstandard

# No request runs them.
SKIPPED_FOLDERS = frozenset({"management", "migrations", "devcluster", "__pycache__"})


class _KeptModule(SourceFileLoader):
    def __init__(self, name: str, path: str) -> None:
        super().__init__(name, path)
        compressed = zstandard.compress(marshal.dumps(super().get_code(name)), 1)
        # A copy, because zstandard's result occupies as much memory as its input.
        self._compressed = bytes(memoryview(compressed))

    def get_code(self, fullname: str) -> CodeType:
        code: CodeType = marshal.loads(zstandard.decompress(self._compressed))  # noqa: S302  (our own)
        return code


class CodeSnapshot:
    """An import finder for the modules of some packages, as they are when it is created."""

    def __init__(self, packages: Iterable[Path]) -> None:
        self._modules: dict[str, _KeptModule] = {}
        for package in packages:
            for name, path in _find_modules(package, package.name):
                if name not in sys.modules:
                    # The import reports the error, if the module is ever needed.
                    with contextlib.suppress(OSError, SyntaxError):
                        self._modules[name] = _KeptModule(name, str(path))

    def find_spec(self, name: str, *_: object) -> ModuleSpec | None:
        kept = self._modules.get(name)
        return None if kept is None else spec_from_file_location(name, kept.path, loader=kept)


def _find_modules(folder: Path, package: str) -> Iterator[tuple[str, Path]]:
    for path in folder.iterdir():
        if path.suffix == ".py":
            yield package if path.stem == "__init__" else f"{package}.{path.stem}", path
        elif path.name not in SKIPPED_FOLDERS and (path / "__init__.py").exists():
            yield from _find_modules(path, f"{package}.{path.name}")


def install() -> None:
    """Import this project's modules from a snapshot from now on."""
    packages = [Path(sys.modules[name].__path__[0]) for name in ("rs3gw", "cluster", "replication")]
    sys.meta_path.insert(0, CodeSnapshot(packages))
