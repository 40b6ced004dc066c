"""Names the folders and variables that a node uses on drives which MinIO has, or had.

A node that takes over from MinIO runs on the same drives, and keeps its own files in a hidden
folder beside MinIO's. These helpers are used before Django's settings are read, so this module must
not need the settings.
"""

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain, islice
from pathlib import Path

from rs3gw.common.errors import SettingError
from rs3gw.common.text_files import decode_text

# The folder that MinIO makes at the top of each of its drives.
SYSTEM_FOLDER = ".minio.sys"
# The node's folder on such a drive. MinIO takes every folder for a bucket, unless its name begins
# with a dot.
OWN_FOLDER = ".rs3gw"
# The setting that lists the drives to take over, and MinIO's variables for its two kinds of keys.
SETTING = "RS3GW_MINIO_DRIVES"
ROOT_KEY = ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD")
MASTER_KEY = "MINIO_KMS_SECRET_KEY"
# The folder of a container's secrets, where MinIO looks for a file that is named without a folder.
SECRETS = Path("/run/secrets")
# The most drives that one command may name. It keeps a mistyped range from giving millions of
# paths.
FOLDERS_MAX = 256
# Matches MinIO's notation for a range of numbers in a path, such as `{1...4}`.
RANGE = re.compile(r"\{([0-9]{1,9})\.\.\.([0-9]{1,9})\}")


def expand(words: Iterable[str]) -> list[str]:
    """Return the words with each range, such as `disk{01...12}`, replaced by its names.

    The result is cut off after `FOLDERS_MAX` + 1 names, so that the caller can see that there are
    too many.
    """
    return list(islice(chain.from_iterable(map(_expanded, words)), FOLDERS_MAX + 1))


def _expanded(word: str) -> Iterator[str]:
    """Yield the names for one word, which may have several ranges. Leading zeros are kept."""
    found = RANGE.search(word)
    if found is None or int(found[1]) > int(found[2]):
        yield word
        return
    for number in range(int(found[1]), int(found[2]) + 1):
        yield from _expanded(word.replace(found[0], str(number).zfill(len(found[1])), 1))


def may_be_of_minio(drive: Path) -> bool:
    """Return whether a drive has MinIO's system folder, or the hidden folder of a node."""
    return any(os.access(drive / name, os.F_OK) for name in (SYSTEM_FOLDER, OWN_FOLDER))


def disk_paths_for(name: str) -> tuple[str, str]:
    """Return the two paths that a disk on this drive may have: the top and the hidden folder."""
    return str(Path(name)), str(Path(name, OWN_FOLDER))


def make_own_folder(folder: Path) -> None:
    """Create `folder` if it is the hidden folder on an existing drive; otherwise do nothing.

    Errors are ignored, because the code that uses the folder reports them.
    """
    # Check first, because on a frozen file system even the creation of an existing folder would
    # hang.
    if folder.name == OWN_FOLDER and not os.access(folder, os.F_OK):
        with suppress(OSError):
            folder.mkdir(mode=0o700)


def why_unsafe(folder: str | Path) -> str:
    """Return a warning if MinIO would take this folder for a bucket and could erase it; else ""."""
    path = Path(os.path.realpath(folder))
    drives = (top for top in (path, *path.parents) if os.access(top / SYSTEM_FOLDER, os.F_OK))
    if (drive := next(drives, None)) is None:
        return ""
    below_drive = path.relative_to(drive).parts
    if below_drive and below_drive[0].startswith("."):
        return ""
    return (
        f"{folder} is on a drive of MinIO, which shows its files as an empty bucket: `mc rb` would "
        f"erase them. Use {drive / OWN_FOLDER}, which MinIO leaves alone."
    )


def why_any_is_unsafe(folders: Iterable[str | Path]) -> list[str]:
    """Return the reasons of `why_unsafe`, one for each folder that has one."""
    return [reason for folder in folders if (reason := why_unsafe(folder))]


def variable(name: str) -> str:
    """Return the value of one of MinIO's variables, or "". A file named in `NAME_FILE` wins.

    Raises:
        SettingError: That file cannot be read, unless it is only absent and the variable is set.
    """
    value, file_name = os.environ.get(name, ""), os.environ.get(f"{name}_FILE")
    if not file_name:
        return value
    # As in MinIO, a secret of the container comes before a file in the working directory.
    file = SECRETS / file_name if os.access(SECRETS / file_name, os.F_OK) else Path(file_name)
    try:
        return decode_text(file.read_bytes()).strip() or value
    except (OSError, UnicodeDecodeError) as error:
        if value and isinstance(error, FileNotFoundError):
            return value
        raise SettingError(f"{name}_FILE", file_name, f"the file cannot be read: {error}") from None
