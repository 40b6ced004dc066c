"""The settings, secrets and folders of the node that is being set up."""

import json
import os
import secrets
import shutil
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from rs3gw.common import path_checks
from rs3gw.common.environment import env_file, folder_node, systemd_node
from rs3gw.common.environment.systemd_node import HIDDEN_FROM_SERVICES, SECRET_BYTES, USER
from rs3gw.common.identity import FILE_NAME as IDENTITY_FILE_NAME
from rs3gw.common.installation import HOME
from rs3gw.common.private_file import write_durably
from rs3gw.common.text_files import decode_text
from rs3gw.setup.core.choices import SetupError


@dataclass(frozen=True, slots=True)
class NodeFiles:
    settings: Path
    secrets: Path
    default_data_dir: Path
    is_service: bool

    @classmethod
    def of_service(cls) -> Self:
        settings = systemd_node.SETTINGS
        return cls(settings, settings.parent, systemd_node.DATA_DIR, is_service=True)

    @classmethod
    def in_folder(cls, folder: Path) -> Self:
        names = (folder_node.SETTINGS, folder_node.SECRETS, "data")
        settings, secret_folder, data_dir = (folder.resolve() / name for name in names)
        return cls(settings, secret_folder, data_dir, is_service=False)

    @property
    def draft(self) -> Path:
        """Settings that the node has yet to accept."""
        return self.settings.with_suffix(".draft")

    def text(self) -> str:
        """Return the settings; "" if there are none, or only the example of an unused service."""
        try:
            text = decode_text(self.settings.read_bytes())
        except FileNotFoundError:
            return ""
        is_example = text == (HOME / "docker" / "env.example").read_text(encoding="utf-8")
        is_used = stored_name(self.default_data_dir) and not path_checks.exists(self.draft)
        return "" if is_example and not is_used else text

    def values(self) -> dict[str, str]:
        return env_file.read(str(self.settings)) if self.text() else {}

    def write(self, file: Path, text: str) -> None:
        write_durably(file, text, mode=0o640 if self.is_service else 0o600)
        if self.is_service:
            shutil.chown(file, group=USER)

    def secret(self, name: str) -> Path:
        """Return the file of a secret, which is generated if it is missing."""
        file = self.secrets / name
        if not path_checks.exists(file):
            self.secrets.mkdir(mode=0o700, parents=True, exist_ok=True)
            self.write(file, secrets.token_hex(SECRET_BYTES[name]))
        return file

    def make_writable(self, folder: Path) -> None:
        """Create a folder for the node, or hand an empty one to its user."""
        if self.is_service and any(map(folder.resolve().is_relative_to, HIDDEN_FROM_SERVICES)):
            raise SetupError(f"Services cannot see {folder}. Use a folder below /mnt or /srv.")
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        if os.statvfs(folder).f_flag & os.ST_RDONLY:
            # Accept a read-only disk that already has a node's files, because they can be read.
            if _has_disk(folder):
                return
            raise SetupError(f"{folder} is read-only. Mount it for writing, or use another.")
        if not os.access(folder, os.W_OK):
            raise SetupError(f"You may not write to {folder}. Change its owner, or use another.")
        with suppress(KeyError):  # Its owner may have no name.
            if not self.is_service or folder.owner() == USER:
                return
        if _has_disk(folder):
            raise SetupError(
                f"{folder} is a disk of another user's node. If that node is gone, run "
                f"`chown -R {USER}: {folder}`."
            )
        if any(entry.name != "lost+found" for entry in folder.iterdir()):
            raise SetupError(
                f"{folder} has files of another user. Use a folder in it, such as {folder / USER}."
            )
        shutil.chown(folder, USER, USER)


def stored_name(data_dir: Path) -> str:
    """Return the name of the node whose data this is; "" if there is none."""
    file = data_dir / IDENTITY_FILE_NAME
    try:
        return str(json.loads(file.read_bytes())["node_id"])
    except FileNotFoundError:
        return ""
    except ValueError, LookupError, TypeError:
        raise SetupError(f"{file} is damaged: see docs/guide/disasters.md.") from None


def forget_name(data_dir: Path) -> None:
    (data_dir / IDENTITY_FILE_NAME).unlink(missing_ok=True)


def _has_disk(folder: Path) -> bool:
    return any(map(path_checks.is_dir, path_checks.matching(folder, "disk-*")))
