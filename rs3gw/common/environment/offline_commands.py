"""Commands that act on no node, and so run whatever the machine's settings are."""

import os
from collections.abc import Sequence
from itertools import takewhile

from rs3gw.common import process_state

_READ_A_BACKUP = tuple(["backup", step] for step in ("list", "secrets", "verify", "open"))
_FOR_VAULT = ("RS3GW_VAULT_", "RS3GW_CA_BUNDLE")
# `backup open` gives them to its node: no backup contains the way into Vault.
vault_settings: dict[str, str] = process_state.resettable({})


def is_offline(args: Sequence[str]) -> bool:
    """Return whether a command line only prints help, or only reads a backup file."""
    options = set(takewhile(lambda word: word != "--", args))
    is_help = not args or args[0] == "help" or bool(options & {"-h", "--help"})
    return is_help or list(args[:2]) in _READ_A_BACKUP


def drop_settings(args: Sequence[str]) -> None:
    """Ignore settings and data for such a command: they may need files that are lost."""
    if is_offline(args):
        if os.environ.get("RS3GW_VAULT_ADDR"):
            vault_settings.update(
                one for one in os.environ.items() if one[0].startswith(_FOR_VAULT)
            )
        for name in [name for name in os.environ if name.startswith("RS3GW_")]:
            del os.environ[name]
        os.environ["RS3GW_DATA_DIR"] = "/nonexistent"
