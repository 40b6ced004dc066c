"""Keeps the TLS certificate and its key readable after the node has dropped root's rights.

In a container, the node (the server) starts as root, changes to an ordinary user, and starts itself
again with `exec`. MinIO, which the node may replace, ran as root, so its private key is often
readable by root alone. The node therefore makes copies of both files, in three steps:

1. `read_as_root` reads the files before the user is changed.
2. `hold` makes the copies after the user is changed, and before the `exec`.
3. `path_of` finds a copy after the `exec`.

The copies are anonymous files in memory, which outlast `exec` and are gone with the node's
processes. So no key is written to a disk, and the original keeps its owner and its mode.
"""

import ctypes
import os
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from rs3gw.common.environment import env, env_file
from rs3gw.common.errors import SettingError

# The names of the settings with the paths of the two files. They also name the anonymous files.
CERT, KEY = "RS3GW_TLS_CERT", "RS3GW_TLS_KEY"
_OPEN_FILES = Path("/proc/self/fd")


def named_file(setting: str) -> str:
    """Return the path that is configured in the setting `CERT` or `KEY`; "" if it is unset.

    This works before Django's settings are loaded. It looks at the environment variable first, and
    then into the file of settings that the variable `RS3GW_ENV_FILE` names.
    """
    # If the file of settings cannot be used, that is reported later, when the settings are read.
    with suppress(SettingError):
        if path := env.raw_value(setting):
            return path
        if settings_file := env.raw_value(env_file.VARIABLE):
            return env_file.read(settings_file).get(setting, "")
    return ""


def read_as_root() -> dict[str, bytes]:
    """Return the contents of both files, keyed by `CERT` and `KEY`; {} unless both can be read."""
    # An unset setting gives the path "", the current folder, and reading that raises `OSError` too.
    try:
        return {setting: Path(named_file(setting)).read_bytes() for setting in (CERT, KEY)}
    except OSError:
        return {}


def hold(contents: Mapping[str, bytes]) -> None:
    """Copy the result of `read_as_root` into anonymous files.

    No copies are made if the current user, who is no longer root, can read both originals.
    """
    if all(os.access(named_file(setting), os.R_OK) for setting in contents):
        return
    for setting, data in contents.items():
        # The descriptor stays open on purpose, because closing it would delete the file.
        descriptor = _create_anonymous_file(setting)
        with open(descriptor, "wb", closefd=False) as file:
            os.fchmod(file.fileno(), 0o400)
            file.write(data)


def _create_anonymous_file(name: str) -> int:
    """Create a file in memory, and return a descriptor that stays open across `exec`.

    The C library is called directly, because the Python of conda-forge lacks `os.memfd_create`.
    """
    # The flags are 0, and so lack `MFD_CLOEXEC`, which would close the descriptor at `exec`.
    descriptor: int = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor


def path_of(setting: str) -> str:
    """Return the path of this process's copy of the file `CERT` or `KEY`; "" if it has none."""
    # The system may have no /proc.
    with suppress(OSError):
        for link in _OPEN_FILES.iterdir():
            # A descriptor may have been closed since the folder was listed.
            with suppress(OSError):
                # Linux shows every anonymous file as "(deleted)", although it can be read.
                if str(link.readlink()) == f"/memfd:{setting} (deleted)":
                    return str(link)
    return ""
