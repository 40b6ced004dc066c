"""Generates and installs the systemd services of a node."""

import json
import os
import pwd
import secrets
import shutil
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

from django.conf import settings

from rs3gw.common.environment.systemd_node import DATA_DIR, SETTINGS, USER
from rs3gw.common.errors import Rs3gwError
from rs3gw.common.installation import HOME, management_command_line
from rs3gw.storage.disks import disk_list

UNITS = ("rs3gw-web.service", "rs3gw-worker.service")
UNIT_DIR = Path("/etc/systemd/system")
# `ProtectHome` hides them from the services. `Path.expanduser` fails where passwd lacks the user.
HOMES = (Path("/home"), Path(os.path.expanduser("~root")), Path("/run/user"))  # noqa: PTH111
SECRET_BYTES = {
    "secret_key": 32,
    "cluster_secret": 32,
    "metrics_token": 32,
    "admin_password": 16,
    "access_key": 10,
    "access_secret": 20,
}


class CannotInstall(Rs3gwError):
    """The services would not run here; the message says what to do."""

    code = "CannotInstall"


def unit(name: str) -> str:
    """Return the text of a service that runs this installation."""
    text = (HOME / "docker" / "systemd" / name).read_text(encoding="utf-8")
    text = text.replace("/usr/local/bin/rs3gw", " ".join(management_command_line()))
    text = text.replace("\nUMask=", f"\n{_writable_disks()}UMask=")
    return text.replace("/opt/rs3gw/docs", str(HOME / "docs"))


def _writable_disks() -> str:
    """Let the service write to each disk; with "-", it starts although one is missing."""
    paths = dict.fromkeys(settings.RS3GW_BODY_DIRS)
    with suppress(OSError):
        paths |= {disk.path: None for disk in disk_list.all_disks() if disk.path}
    quoted = (json.dumps(f"-{path}", ensure_ascii=False).replace("%", "%%") for path in paths)
    return "".join(f"ReadWritePaths={path}\n" for path in quoted)


def install() -> None:
    """Write the services, and create the user, folders, secrets and settings that are missing.

    Raises:
        CannotInstall: This is not root, or the services could not read this installation.
    """
    if os.geteuid() != 0:
        raise CannotInstall("Only root can install services: sudo rs3gw systemd --install")
    for place in {Path(sys.prefix).resolve(), Path(sys.base_prefix).resolve()}:
        if any(place.is_relative_to(home) for home in HOMES):
            raise CannotInstall(
                f"Services cannot read {place}, which holds this rs3gw or its Python. Install it "
                "for all users (docs/install.md), and run `rs3gw systemd --install` from there."
            )
    _make_user()
    _make_folder(DATA_DIR, 0o700, owner=USER)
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
        args = ["useradd", "--system", *home, "--shell", "/usr/sbin/nologin", USER]
        subprocess.run(args, check=True)  # noqa: S603  (no user input)


def _make_folder(folder: Path, mode: int, *, owner: str) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    folder.chmod(mode)
    shutil.chown(folder, owner, USER)


def _write_if_missing(file: Path, text: str) -> None:
    """Create a file that only root and the node can read, unless it exists."""
    if file.exists() and file.stat().st_size:
        return
    file.touch(0o640)
    file.write_text(text, encoding="utf-8")
    shutil.chown(file, "root", USER)
