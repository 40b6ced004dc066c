"""The backup of `rs3gw setup --restore`. `rs3gw backup` finds and restores it."""

import json
import sys
import tempfile
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Any

from rs3gw.backup.core.backup_names import NAME_ONE
from rs3gw.common.environment.systemd_node import HIDDEN_FROM_SERVICES
from rs3gw.common.text_files import decode_text
from rs3gw.setup import node_processes, questions
from rs3gw.setup.core.choices import Choices, SetupError
from rs3gw.setup.node_files import NodeFiles

SECRET_BYTES_MAX = 64 * 1024
FROM_DISKS = "--from-disks"
_OF_ENDPOINT = ("endpoint", "signing_region", "access_key")
_OF_RESTORE = ("key_file", "at", "allow_damage", "rehearsal", "secret_key_file", *_OF_ENDPOINT)


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class FoundBackup:
    """`secrets` are the region's, by file name. `options` and `variables` are for the restore."""

    file: str
    region: str
    node_id: str
    body_bytes: int
    description: str
    secrets: Mapping[str, str]
    key: str
    options: list[str]
    variables: Mapping[str, str]

    def install_secrets(self, files: NodeFiles, values: Mapping[str, str]) -> dict[str, str]:
        """Write the secrets to their files, and return the settings that name those."""
        wanted = dict(self.secrets)
        if not values.keys() & {"RS3GW_SECRET_KEY", "RS3GW_SECRET_KEY_FILE"}:
            del wanted["secret_key"]  # The restore puts it into the data directory.
        for name, text in wanted.items():
            files.write(files.secrets / name, text)
        settings = {f"RS3GW_{name.upper()}_FILE": str(files.secrets / name) for name in wanted}
        if "cluster_secret" in wanted:
            return settings
        # A standalone node has sealed its secrets without one.
        return settings | {"RS3GW_CLUSTER_SECRET_FILE": "", "RS3GW_CLUSTER_ENABLED": "false"}

    def restore(self, files: NodeFiles, *, is_replacing: bool) -> None:
        """Restore this backup into the node; `is_replacing` allows overwriting an existing node."""
        words = [self.file, *self.options]
        if is_replacing:
            words.append("--replace")
        run_restore(files, words, self.key, self.variables)


def run_restore(
    files: NodeFiles, words: Sequence[str], key: str, variables: Mapping[str, str]
) -> None:
    """Run `rs3gw backup restore` as the node's user, with the draft of the new settings.

    Args:
        words: The command's arguments.
        key: The backup's key, which is passed in a temporary file; "" to pass none.
        variables: Further environment variables.
    """
    # The key is copied, because the node's user may be unable to read the operator's file.
    key_file = files.secrets / "key_of_restore"
    try:
        if key:
            files.write(key_file, key)
            words = [*words, f"--key-file={key_file}"]
        node_processes.run(files, files.draft, "backup", "restore", *words, **variables)
    finally:
        key_file.unlink(missing_ok=True)


def with_recovery(flags: dict[str, Any], choices: Choices) -> tuple[dict[str, Any], Choices]:
    """Turn `--recover` on an empty machine into a restore whose destination is the disks."""
    if not flags["recover"]:
        return flags, choices
    if not choices.disks:
        raise SetupError("Give --disks the folders of all disks that are left.")
    disks = ",".join(choices.disks)
    # Settings that have outlived the data may name dead disks.
    settings = {**choices.settings, "RS3GW_BODY_DIRS": disks}
    return flags | {"restore": disks}, replace(choices, settings=settings)


def check_flags(flags: Mapping[str, Any], files: NodeFiles, *, has_token: bool) -> None:
    place = flags["restore"]
    if place is None:
        if given := [name for name in _OF_RESTORE if flags[name]]:
            raise SetupError(f"--{given[0].replace('_', '-')} needs --restore DESTINATION.")
    elif has_token:
        raise SetupError("Restore the first node without a token. Further nodes join with one.")
    elif not (place and (flags["key_file"] or flags["recover"])):
        raise SetupError("Give --restore the destination, and --key-file the backup key.")
    elif files.is_service and not place.startswith("s3:") and _is_hidden(Path(place).resolve()):
        raise SetupError(f"Services cannot see {place}. Mount or move it below /var/backups.")


def find(flags: Mapping[str, Any]) -> FoundBackup:
    """Look at the destination; nothing changes on this machine."""
    key = read_secret(flags["key_file"]) if flags["key_file"] else ""
    secret_file = flags["secret_key_file"]
    variables = {"AWS_SECRET_ACCESS_KEY": read_secret(secret_file)} if secret_file else {}
    try:
        return _find(flags, key, variables)
    except SetupError as error:
        question, *choices = error.message.splitlines() or [""]
        if not (question.endswith(NAME_ONE) and sys.stdin.isatty()):
            raise
    file = questions.choose(question, list(map(str.strip, choices))).rpartition("  ")[0]
    return _find({**flags, "restore": file, "at": ""}, key, variables)


def _find(flags: Mapping[str, Any], key: str, variables: Mapping[str, str]) -> FoundBackup:
    options = [
        FROM_DISKS if flags["recover"] else "--first-node",
        *_options(flags, *_OF_ENDPOINT),
    ]
    with tempfile.TemporaryDirectory() as folder:
        key_file = Path(folder, "backup.key")
        words = [flags["restore"], f"--output={folder}", "--json"]
        words += [*options, *_options(flags, "at", "region")]
        if flags["key_file"]:
            key_file.write_text(key, "utf-8")
            words.append(f"--key-file={key_file}")
        try:
            found = json.loads(node_processes.output_of("backup", "secrets", *words, **variables))
        except SetupError as error:
            name = flags["key_file"].name if flags["key_file"] else ""
            raise SetupError(error.message.replace(str(key_file), name)) from None
        secrets = {path.name: path.read_text("utf-8") for path in map(Path, found["files"])}
    if flags["allow_damage"]:
        options.append("--allow-damage")
    return FoundBackup(
        **found["backup"], secrets=secrets, key=key, options=options, variables=variables
    )


def _is_hidden(folder: Path) -> bool:
    return any(map(folder.is_relative_to, HIDDEN_FROM_SERVICES))


def _options(flags: Mapping[str, Any], *names: str) -> list[str]:
    return [f"--{name.replace('_', '-')}={flags[name]}" for name in names if flags[name]]


def read_secret(file: IO[bytes]) -> str:
    try:
        return decode_text(file.read(SECRET_BYTES_MAX)).strip()
    except UnicodeDecodeError:
        raise SetupError(f"{file.name} is no text file. Give the file with the key.") from None
