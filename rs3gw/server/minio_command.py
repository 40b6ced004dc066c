"""`rs3gw server /data`: translates MinIO's command line and variables into `rs3gw serve`.

This lets rs3gw replace MinIO in a compose file without other changes. `translate` runs before
Django reads the settings, and passes its results on as RS3GW_ environment variables. Each folder on
the command line is a drive. One of them also holds the index, the node's database, and is called
the data directory. A disk is the folder in which the node stores objects on a drive.

If the drives have MinIO's files, the node takes the objects over from them (a "takeover"), and
keeps its own files in a hidden folder beside them.
"""

import argparse
import os
import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

from rs3gw.common import path_checks
from rs3gw.common.environment import (
    cpu_cores,
    env,
    env_file,
    held_certificate,
    minio_drives,
    minio_variables,
    silent_drives,
)
from rs3gw.common.environment.minio_drives import FOLDERS_MAX
from rs3gw.common.errors import SettingError
from rs3gw.common.logs import operator_lines
from rs3gw.importing.minio.core import known_settings
from rs3gw.server import data_volume
from rs3gw.start import drive_layout, minio_root_key
from rs3gw.start.core.drive_choice import Layout
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name
from rs3gw.storage.core.pieces import PARITY_MAX

# The most web processes by default. A node that replaces MinIO often shares its machine, and each
# process takes memory.
WEB_PROCESSES_MAX = 4
# The command may also begin with the program's name. Silo is a fork of MinIO.
_WITH_PROGRAM = (["minio", "server"], ["silo", "server"])
_REGION_VARIABLES = ("MINIO_SITE_REGION", "MINIO_REGION", "MINIO_REGION_NAME")
# The variables that give a new node its first access key.
_KEY_VARIABLES = (
    *minio_drives.ROOT_KEY_VARIABLES,
    "RS3GW_INIT_ACCESS_KEY",
    "RS3GW_INIT_SECRET_KEY",
)
# MinIO's variables, each with the setting for which it is the default.
_EQUIVALENTS = {
    **dict.fromkeys(_REGION_VARIABLES, "RS3GW_REGION"),
    "MINIO_API_CORS_ALLOW_ORIGIN": "RS3GW_CORS_ORIGINS",
}
# The other variables of MinIO that have an effect. The start names all the rest as ignored.
_OTHERS_IN_USE = (
    *(name + ending for name in minio_drives.ROOT_KEY_VARIABLES for ending in ("", "_FILE")),
    "MINIO_ACCESS_KEY",
    "MINIO_SECRET_KEY",
    "MINIO_KMS_AUTO_ENCRYPTION",
    "MINIO_ADDRESS",
    "MINIO_VOLUMES",
    "MINIO_DEFAULT_BUCKETS",
    "MINIO_DOMAIN",
    "MINIO_STORAGE_CLASS_STANDARD",
)


def translate(words: Sequence[str]) -> list[str]:
    """Return the `serve` command for MinIO's command, and set its environment variables.

    Any other command is returned unchanged. The process exits with a message if the arguments or
    the drives cannot be used.
    """
    is_minio_command = list(words[:1]) == ["server"] or list(words[:2]) in _WITH_PROGRAM
    if not is_minio_command:
        return list(words)
    options = _parser().parse_intermixed_args(words[words.index("server") + 1 :])
    if options.json:
        _set_default("RS3GW_LOG_FORMAT", "json")
    _use_certificate(options.certs_dir)
    _read_variables(is_silo=words[0] == "silo")
    for minio_variable, setting in _EQUIVALENTS.items():
        _set_default(setting, os.environ.get(minio_variable, ""))
    drives = _drives(options.folder or os.environ.get("MINIO_VOLUMES", "").split())
    layout = _use_drives(drives, options.failed_drive)
    if address := options.address or os.environ.get("MINIO_ADDRESS"):
        is_only_port = address.startswith(":")
        os.environ["RS3GW_BIND_ADDR"] = f"0.0.0.0{address}" if is_only_port else address  # noqa: S104
    if options.no_compat:
        _set_default("RS3GW_MINIO_RANDOM_ETAGS", "true")
    first_domain, _, _other_domains = os.environ.get("MINIO_DOMAIN", "").partition(",")
    _set_default("RS3GW_S3_DOMAIN", first_domain)
    _set_defaults_of_minio()
    if not layout.is_of_another_store:
        _set_first_buckets(Path(layout.data_dir.path))
        _ask_for_root_user(Path(layout.data_dir.path))
    for note in _notes(has_console=bool(options.console_address)):
        operator_lines.note(note)
    # With `--on-drives`, a node whose data directory fails restarts with `--failed-drive`.
    return ["serve", "--init", "--worker", *(["--on-drives"] if len(drives) > 1 else [])]


def _use_drives(drives: Sequence[Path], failed_drive: str) -> Layout:
    """Find the node's folders on the drives, make them usable, and say what was chosen.

    `failed_drive` is the data directory whose failure has made the node restart; otherwise "".
    """
    # This also sets RS3GW_DATA_DIR and, for several drives, RS3GW_BODY_DIRS.
    layout = drive_layout.use(drives, failed_drive)
    # Leave drives with another store's data alone, so that their files keep their owner. The start
    # refuses those drives later.
    if layout.is_of_another_store:
        return layout
    paths = [folder.path for folder in layout.folders]
    # Add the disks in RS3GW_BODY_DIRS, and leave out those whose drives hang.
    disks = silent_drives.leave_out(map(Path, [*paths, *drive_layout.listed_disks()]))
    # If the process gives up root's rights, this call runs the whole command again as another user.
    data_volume.prepare(Path(layout.data_dir.path), disks)
    if len(drives) > 1:
        operator_lines.note(
            f"Each folder is a disk, and {layout.data_dir.path} also has the index."
        )
    # A takeover chooses the protection itself, from MinIO's settings and the free room, unless
    # the operator wants none.
    if len(drives) > 1 and (not layout.is_beside_minio or _parity() == "0"):
        _set_default("RS3GW_INIT_PROTECTION_DISKS", _parity())
    for other in layout.older_indexes:
        operator_lines.note(
            f"{other} has an older index, which is not used. You may delete its rs3gw.sqlite3*."
        )
    for other in layout.strangers:
        operator_lines.note(
            f"{other} has the files of another node, which are not used. Is its drive mounted?"
        )
    return layout


def _read_variables(*, is_silo: bool) -> None:
    """Read MinIO's file of variables, and set what follows from the variables and the program."""
    try:
        minio_variables.resolve()
    except SettingError as error:
        _refuse(error.message)
    # Tell later code that this process has all of MinIO's variables, and not just a copy of some.
    os.environ[minio_variables.ARE_COMPLETE] = "true"
    if minio_variables.wants_encryption():
        _set_default("RS3GW_ENCRYPT_NEW_OBJECTS", "true")
    if is_silo:
        _set_default("RS3GW_MINIO_IS_SILO", "true")


def _parity() -> str:
    """Return the N of MinIO's storage class "EC:N", how many drives may fail; "" without one."""
    found = re.fullmatch("EC:([0-9]{1,2})", os.environ.get("MINIO_STORAGE_CLASS_STANDARD", ""))
    return str(min(int(found[1]), PARITY_MAX)) if found else ""


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="rs3gw server", description="Run a node with the command line of MinIO."
    )
    parser.add_argument("folder", nargs="*", help="the data directory, or disks: /data{1...4}")
    parser.add_argument("--address", "-address", help="HOST:PORT or :PORT of S3 and the admin")
    parser.add_argument("--console-address", "-console-address", help="has no effect")
    parser.add_argument("--certs-dir", "-S", help="has public.crt and private.key, for HTTPS")
    parser.add_argument("--json", action="store_true", help="log as JSON")
    parser.add_argument("--no-compat", action="store_true", help="MinIO's entity tags are random")
    parser.add_argument("--quiet", "--anonymous", "--compat", action="store_true", help="no effect")
    parser.add_argument("--failed-drive", default="", help=argparse.SUPPRESS)
    return parser


def _use_certificate(certs_dir: str | None) -> None:
    """Set the variables for HTTPS with MinIO's certificate, unless the settings name another one.

    The certificate is looked for in `certs_dir`, or else in MinIO's default folder.
    """
    folder = certs_dir or os.path.expanduser("~/.minio/certs")  # noqa: PTH111  (there may be no home)
    cert, key = (Path(folder, name).absolute() for name in ("public.crt", "private.key"))
    # `named_file` also looks in rs3gw's file of settings, which is not loaded yet.
    if env.is_set("RS3GW_TLS_CERT") or held_certificate.named_file("RS3GW_TLS_CERT"):
        return
    minio_used_https = bool(certs_dir) or path_checks.seems_to_exist(cert)
    if not minio_used_https:
        return
    # Refuse to start without the files, because clients would otherwise silently lose TLS.
    if unreadable := [str(file) for file in (cert, key) if not os.access(file, os.R_OK)]:
        _refuse(
            f"The user {os.geteuid()} cannot read {' and '.join(unreadable)}. For HTTPS, mount "
            f"those files, or name others in place of RS3GW_TLS_CERT={folder}/public.crt and "
            f"RS3GW_TLS_KEY={folder}/private.key. For HTTP, leave out --certs-dir and that folder."
        )
    os.environ.update(RS3GW_TLS_CERT=str(cert), RS3GW_TLS_KEY=str(key))
    operator_lines.note(
        f"The port speaks HTTPS with {cert}. Certificates in subfolders are not used."
    )


def _drives(words: Sequence[str]) -> list[Path]:
    """Return the folders that the arguments name, with ranges expanded; exit if any is invalid."""
    if not words:
        _refuse("Name a folder, as in `rs3gw server /data`, or run `rs3gw serve`.")
    if any("://" in word for word in words):
        _refuse("Name folders, not other servers: further nodes join with `rs3gw setup`.")
    names = minio_drives.expand(words)
    if len(names) > FOLDERS_MAX:
        _refuse(f"Name at most {FOLDERS_MAX} folders.")
    # A remaining "..." is a malformed range. Several disks go into a comma-separated variable.
    if any("..." in name or ("," in name and len(names) > 1) for name in names):
        _refuse("Name the disks without commas, one by one or as in /data{1...4}.")
    return list(dict.fromkeys(map(Path, names)))


def _set_defaults_of_minio() -> None:
    """Set defaults that match MinIO's behaviour, where no setting says otherwise.

    All CORS origins are allowed. Signatures for any region are accepted, unless MinIO's variables
    name a region. And only a few web processes are started.
    """
    # Unlike `_set_default`, this respects rs3gw's file of settings, and variables that are empty.
    given_names = env_file.names_in_use()
    has_region = any(os.environ.get(name) for name in _REGION_VARIABLES)
    defaults = {
        "RS3GW_CORS_ORIGINS": "*",
        "RS3GW_ACCEPT_ANY_REGION": "false" if has_region else "true",
    }
    for name, value in defaults.items():
        if name not in given_names and f"{name}_FILE" not in given_names:
            os.environ[name] = value
    # The second setting is deprecated, but still limits the number of web processes.
    process_settings = ("RS3GW_WEB_PROCESSES", "RS3GW_READERS_MAX")
    if not any(name.startswith(process_settings) for name in given_names):
        count = min(WEB_PROCESSES_MAX, cpu_cores.default_web_processes(has_postgresql=False))
        os.environ["RS3GW_WEB_PROCESSES"] = str(count)


def _is_new(folder: Path) -> bool:
    """Return whether no node has used this folder: it has only subfolders and hidden files."""
    return all(path.name.startswith(".") or path_checks.is_dir(path) for path in folder.iterdir())


def _set_first_buckets(folder: Path) -> None:
    """Set RS3GW_INIT_BUCKETS from MINIO_DEFAULT_BUCKETS and from a new node's subfolders.

    A name that is not valid for a bucket is left out, with a message.
    """
    # Commas, semicolons or spaces separate the buckets. In `name:policy`, the policy is ignored.
    items = os.environ.get("MINIO_DEFAULT_BUCKETS", "").replace(";", ",").split(",")
    names = [name for item in items for name in item.partition(":")[0].split()]
    if _is_new(folder):
        # MinIO takes folders for buckets, so many compose files begin with `mkdir /data/photos`.
        # The pattern skips hidden and system folders, such as `@eaDir` or `$RECYCLE.BIN`.
        subfolders = sorted(
            {path.name for path in path_checks.matching(folder, "[!.@#$]*")} - {"lost+found"}
        )
        names += subfolders
        for name in subfolders:
            with suppress(OSError):
                if path_checks.matching(folder / name):
                    operator_lines.note(
                        f"The files in {folder / name} are not objects. Upload them with a client."
                    )
    valid_names = []
    for name in dict.fromkeys(names):
        if problem := check_new_bucket_name(name):
            operator_lines.note(
                f"The bucket {name} is not created. {problem} Rename it in the compose file "
                "and in your application, and list the new name in MINIO_DEFAULT_BUCKETS."
            )
        else:
            valid_names.append(name)
    _set_default("RS3GW_INIT_BUCKETS", ",".join(valid_names))


def _ask_for_root_user(folder: Path) -> None:
    """Tell the operator to set MinIO's root user, if a new node is given no access key.

    A marker file lets a later start still take that user as an access key.
    """
    mark = folder / minio_root_key.AWAITED_MARK
    if not any(map(env.is_set, _KEY_VARIABLES)) and (path_checks.exists(mark) or _is_new(folder)):
        mark.touch()
        operator_lines.note(
            "There is no default password, so minioadmin is refused. Add these two lines under "
            "`environment:`, with the key that your clients use, and start the container again:\n"
            "  MINIO_ROOT_USER: your-access-key\n"
            "  MINIO_ROOT_PASSWORD: your-secret-key"
        )


def _notes(*, has_console: bool) -> Iterator[str]:
    """Yield a note for each option or variable of MinIO that works differently or not at all."""
    if has_console or "MINIO_CONSOLE_ADDRESS" in os.environ:
        yield "There is no console port. The admin is at /admin/ on the port of S3."
    if ":" in os.environ.get("MINIO_DEFAULT_BUCKETS", ""):
        yield "The buckets of MINIO_DEFAULT_BUCKETS start private. `mc anonymous set` opens one."
    if "," in os.environ.get("MINIO_DOMAIN", ""):
        yield "Only the first domain of MINIO_DOMAIN has buckets in its host names."
    used = {*_EQUIVALENTS, *_EQUIVALENTS.values(), *_OTHERS_IN_USE}
    # This variable is set in a takeover, which reads further variables of MinIO.
    is_takeover = minio_drives.SETTING in os.environ
    if is_takeover:
        used.update(filter(known_settings.is_read_by_takeover, minio_variables.current()))
    if ignored := sorted(name for name in os.environ.keys() - used if name.startswith("MINIO_")):
        yield f"These variables have no effect: {', '.join(ignored)}."


def _set_default(name: str, value: str) -> None:
    """Set an environment variable, unless `value` is empty or the setting is given already."""
    if value and not env.is_set(name.removesuffix("_FILE")):
        os.environ[name] = value


def _refuse(message: str) -> NoReturn:
    sys.exit(f"rs3gw: {message}")
