"""Helps a node to run on MinIO's drives, and to read MinIO's arguments and environment variables.

A node that takes over from MinIO runs on the same drives, and keeps its own files in a hidden
folder beside MinIO's files. This module names and creates that folder, and warns of folders that
MinIO could erase. It also expands MinIO's ranges of drives, and reads MinIO's variables.
These helpers are used before Django's settings are read, so they must not need the settings.

A *drive* is a folder that was given to MinIO, usually a mount point. A *disk* is the folder in
which the node stores objects: either the drive itself, or the hidden folder on it.
"""

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain, islice
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.common.environment import env
from rs3gw.common.errors import SettingError
from rs3gw.common.text_files import decode_text

# The folder that MinIO makes at the top of each of its drives.
SYSTEM_FOLDER = ".minio.sys"
# The node's folder on such a drive. MinIO takes every folder for a bucket, unless its name begins
# with a dot.
OWN_FOLDER = ".rs3gw"
# The name of the node's setting that lists the drives to take over.
SETTING = "RS3GW_MINIO_DRIVES"
# MinIO's variables for the name and the password of its root user.
ROOT_KEY_VARIABLES = ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD")
# MinIO's variable for the key with which it encrypts objects and settings.
MASTER_KEY_VARIABLE = "MINIO_KMS_SECRET_KEY"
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
    """Yield the names for one word, which may have several ranges. Leading zeros are kept.

    Ranges are expanded from left to right. A range that counts down stays as it is, and so do all
    ranges to its right.
    """
    match = RANGE.search(word)
    if match is None:
        yield word
        return
    first, last = match.groups()
    if int(first) > int(last):
        yield word
        return
    for number in range(int(first), int(last) + 1):
        digits = str(number).zfill(len(first))
        yield from _expanded(word.replace(match.group(), digits, 1))


def has_minio_or_own_folder(drive: Path) -> bool:
    """Return whether a drive has MinIO's system folder, or the hidden folder of a node."""
    return any(path_checks.seems_to_exist(drive / name) for name in (SYSTEM_FOLDER, OWN_FOLDER))


def disk_paths_for(name: str) -> tuple[str, str]:
    """Return the possible paths of a disk on the drive `name`, like /mnt/a and /mnt/a/.rs3gw."""
    return str(Path(name)), str(Path(name, OWN_FOLDER))


def make_own_folder(folder: Path) -> None:
    """Create `folder` if it is the hidden folder on an existing drive; otherwise do nothing.

    Errors are ignored, because the code that uses the folder reports them.
    """
    # Check first whether the folder exists. On a frozen file system (as after `fsfreeze`), `mkdir`
    # would hang even for an existing folder.
    if folder.name == OWN_FOLDER and not path_checks.may_exist(folder):
        with suppress(OSError):
            folder.mkdir(mode=0o700)


def why_unsafe(folder: str | Path) -> str:
    """Return a warning if MinIO could erase the node's files in this folder; else "".

    MinIO takes each folder at the top of its drives for a bucket, unless the name begins with a
    dot. So /mnt/a and /mnt/a/data are unsafe on the drive /mnt/a, and /mnt/a/.rs3gw is safe.
    """
    path = Path(os.path.realpath(folder))
    drives = (
        top for top in (path, *path.parents) if path_checks.seems_to_exist(top / SYSTEM_FOLDER)
    )
    drive = next(drives, None)
    if drive is None:
        return ""
    below_drive = path.relative_to(drive).parts
    is_in_hidden_folder = bool(below_drive) and below_drive[0].startswith(".")
    if is_in_hidden_folder:
        return ""
    return (
        f"{folder} is on a drive of MinIO, which shows its files as an empty bucket: `mc rb` would "
        f"erase them. Use {drive / OWN_FOLDER}, which MinIO leaves alone."
    )


def why_any_is_unsafe(folders: Iterable[str | Path]) -> list[str]:
    """Return a warning for each folder in which MinIO could erase the node's files."""
    return [reason for reason in map(why_unsafe, folders) if reason]


def variable(name: str) -> str:
    """Return the value of one of MinIO's variables, or "" if it is not set.

    For a variable `X`, the variable `X_FILE` may name a file. That file's content is then the
    value. If the file is empty or absent, the value of `X` is used.

    Raises:
        SettingError: The file is unreadable, or it is absent and `X` has no value either.
    """
    value, file_name = os.environ.get(name, ""), os.environ.get(f"{name}_FILE")
    if not file_name:
        # A recovery leaves MinIO's key for encryption among the restored settings.
        return env.raw_value(name) or ""
    # As in MinIO, a secret of the container comes before a file in the working directory.
    file = (
        SECRETS / file_name if path_checks.seems_to_exist(SECRETS / file_name) else Path(file_name)
    )
    try:
        return decode_text(file.read_bytes()).strip() or value
    except (OSError, UnicodeDecodeError) as error:
        if value and isinstance(error, FileNotFoundError):
            return value
        raise SettingError(f"{name}_FILE", file_name, f"the file cannot be read: {error}") from None
