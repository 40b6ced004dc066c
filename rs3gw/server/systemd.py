"""Generates and installs the systemd services of a node."""

import json
import os
import pwd
import re
import secrets
import shutil
import subprocess
import sys
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path

from django.conf import settings

from rs3gw.common import path_checks
from rs3gw.common.environment import env_file
from rs3gw.common.environment.systemd_node import (
    DATA_DIR,
    HOMES,
    SECRET_BYTES,
    SETTINGS,
    SYSTEM_FOLDERS,
    UNITS,
    USER,
    is_within,
)
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.installation import HOME, management_command_line
from rs3gw.common.text_files import decode_text
from rs3gw.storage.disks import disk_list

UNIT_DIR = Path("/etc/systemd/system")
BACKUPS = Path("/var/backups/rs3gw")
_WRITABLE_LINE = re.compile(r"^[ \t]*(ReadWritePaths *= *\S(?:.*\\\n)*.*)", re.MULTILINE)


class CannotInstall(Rs3gwError):
    """The services would not run here; the message says what to do."""

    code = "CannotInstall"


def unit(name: str) -> str:
    """Return the text of a service that runs this installation."""
    text = (HOME / "docker" / "systemd" / name).read_text(encoding="utf-8")
    text = text.replace("/usr/local/bin/rs3gw", " ".join(management_command_line()))
    text = text.replace("\nUMask=", f"\n{_writable_lines(name)}UMask=")
    return text.replace("/opt/rs3gw/docs", str(HOME / "docs"))


def _writable_lines(name: str) -> str:
    """Let a service write to the node's folders, and wherever it may write already.

    With "-", it starts although a folder is missing.
    """
    quoted = (json.dumps(f"-{path}", ensure_ascii=False).replace("%", "%%") for path in _folders())
    lines = [f"ReadWritePaths={path}" for path in quoted]
    with suppress(FileNotFoundError):
        lines += _WRITABLE_LINE.findall((UNIT_DIR / name).read_text(encoding="utf-8"))
    return "".join(f"{line}\n" for line in dict.fromkeys(lines))


def _folders() -> list[str]:
    """Return the data directory and disks, of the services or this process, in `SYSTEM_FOLDERS`.

    The services' settings are not loaded as a whole: they name secrets that may not exist yet.
    """
    values = env_file.read(str(SETTINGS)) if os.access(SETTINGS, os.R_OK) else {}
    data_dir = Path(_setting(values, "RS3GW_DATA_DIR") or DATA_DIR)
    paths = [*settings.RS3GW_BODY_DIRS, *_setting(values, "RS3GW_BODY_DIRS").split(",")]
    for folder in (data_dir, settings.RS3GW_DATA_DIR):
        with suppress(OSError):
            paths += [disk.path for disk in disk_list.all_disks(folder)]
    folders = [data_dir, *(Path(path.strip()) for path in paths)]
    return [str(folder) for folder in folders if is_within(folder, SYSTEM_FOLDERS)]


def _setting(values: Mapping[str, str], name: str) -> str:
    file = values.get(f"{name}_FILE")
    return decode_text(Path(file).read_bytes()).strip() if file else values.get(name, "")


def install() -> None:
    """Write the services, and create the user, folders, secrets and settings that are missing.

    Raises:
        CannotInstall: This is not root, or the services could not read this installation.
    """
    if os.geteuid() != 0:
        raise CannotInstall("Only root can install services: sudo rs3gw systemd --install")
    for place in (Path(sys.prefix), Path(sys.base_prefix)):
        if is_within(place, HOMES):
            raise CannotInstall(
                f"Services cannot read {place}, which holds this rs3gw or its Python. Install it "
                "for all users (docs/guide/install.md), and run the command from there."
            )
    _make_user()
    _make_folder(DATA_DIR, 0o700, owner=USER)
    if not path_checks.exists(BACKUPS):
        _make_folder(BACKUPS, 0o700, owner=USER)
    _make_folder(SETTINGS.parent, 0o750, owner="root")
    for name, size_bytes in SECRET_BYTES.items():
        _write_if_missing(SETTINGS.parent / name, secrets.token_hex(size_bytes))
    _write_if_missing(SETTINGS, (HOME / "docker" / "env.example").read_text(encoding="utf-8"))
    UNIT_DIR.mkdir(parents=True, exist_ok=True)
    for name in UNITS:
        (UNIT_DIR / name).write_text(unit(name), encoding="utf-8")


def _make_user() -> None:
    try:
        pwd.getpwnam(USER)
    except KeyError:
        home = ["--home-dir", str(DATA_DIR), "--no-create-home"]
        # After `su` without `-`, the PATH lacks /usr/sbin.
        program = shutil.which("useradd") or "/usr/sbin/useradd"
        args = [program, "--system", *home, "--shell", "/usr/sbin/nologin", USER]
        subprocess.run(args, check=True)  # noqa: S603  (no user input)


def _make_folder(folder: Path, mode: int, *, owner: str) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(mode)
    shutil.chown(folder, owner, USER)


def _write_if_missing(file: Path, text: str) -> None:
    """Create a file that only root and the node can read, unless it exists."""
    if path_checks.exists(file) and file.stat().st_size:
        return
    file.touch(0o640)
    file.write_text(text, encoding="utf-8")
    shutil.chown(file, "root", USER)
