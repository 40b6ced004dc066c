"""Keeps the compiled methods of dataclasses in `__pycache__`, as Python keeps compiled modules.

`dataclasses` writes the source of each class's methods and compiles it at every import: a fifth
of a start. A file here is named by the hash of that source, so it cannot be out of date.
"""

import dataclasses
import hashlib
import marshal
import os
import sys
from contextlib import suppress
from functools import partial
from importlib.util import MAGIC_NUMBER, cache_from_source
from io import FileIO
from pathlib import Path
from types import CodeType
from typing import Any

FOLDER = Path(cache_from_source(__file__)).with_suffix("")


def install(folder: Path = FOLDER) -> None:
    """Use the cache for all dataclasses that are defined from now on."""

    def run(source: str | CodeType, *namespaces: Any, **options: Any) -> None:
        code = _compiled(source, folder) if isinstance(source, str) else source
        exec(code, *namespaces, **options)  # noqa: S102

    # This hides the built-in function from that module only.
    vars(dataclasses)["exec"] = run


def _compiled(source: str, folder: Path) -> CodeType:
    name = hashlib.blake2b(MAGIC_NUMBER + source.encode(), digest_size=16).hexdigest()
    # A start reads thousands of these, so it makes no `Path` and no buffer for each.
    with suppress(OSError, EOFError, TypeError, ValueError), FileIO(f"{folder}/{name}") as file:
        kept = marshal.loads(file.readall())  # noqa: S302  (as trusted as the modules beside it)
        if isinstance(kept, CodeType):
            return kept
    code = compile(source, "<string>", "exec", dont_inherit=True)
    if not sys.dont_write_bytecode:
        with suppress(OSError):
            _write(folder / name, code)
    return code


def _write(path: Path, code: CodeType) -> None:
    path.parent.mkdir(mode=0o755, exist_ok=True)
    draft = path.with_suffix(f".{os.urandom(8).hex()}")
    with open(draft, "xb", opener=partial(os.open, mode=0o644)) as file:
        try:
            marshal.dump(code, file)
            file.flush()
            draft.replace(path)
        finally:
            draft.unlink(missing_ok=True)
