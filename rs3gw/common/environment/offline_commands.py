"""Commands that act on no node, and so run whatever the machine's settings are."""

import os
from collections.abc import Sequence
from itertools import takewhile

_READ_A_BACKUP = tuple(["backup", step] for step in ("list", "secrets", "verify", "open"))


def is_offline(args: Sequence[str]) -> bool:
    """Return whether a command line only prints help, or only reads a backup file."""
    options = set(takewhile(lambda word: word != "--", args))
    is_help = not args or args[0] == "help" or bool(options & {"-h", "--help"})
    return is_help or list(args[:2]) in _READ_A_BACKUP


def drop_settings(args: Sequence[str]) -> None:
    """Ignore settings and data for such a command: they may need files that are lost."""
    if is_offline(args):
        for name in [name for name in os.environ if name.startswith("RS3GW_")]:
            del os.environ[name]
        os.environ["RS3GW_DATA_DIR"] = "/nonexistent"
