"""`rs3gw server /data`: takes MinIO's command line and variables, and runs `serve` with them."""

import argparse
import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from typing import NoReturn

from rs3gw.common.environment import env
from rs3gw.storage.core.bucket_name_rules import check_new_bucket_name

# Each counts only if the variable on the right is not set.
_EQUIVALENTS = {
    "MINIO_ACCESS_KEY": "MINIO_ROOT_USER",
    "MINIO_ACCESS_KEY_FILE": "MINIO_ROOT_USER_FILE",
    "MINIO_SECRET_KEY": "MINIO_ROOT_PASSWORD",
    "MINIO_SECRET_KEY_FILE": "MINIO_ROOT_PASSWORD_FILE",
    "MINIO_SITE_REGION": "RS3GW_REGION",
    "MINIO_REGION": "RS3GW_REGION",
    "MINIO_REGION_NAME": "RS3GW_REGION",
    "MINIO_DOMAIN": "RS3GW_S3_DOMAIN",
}
_OTHERS_IN_USE = ("MINIO_ADDRESS", "MINIO_VOLUMES", "MINIO_DEFAULT_BUCKETS")


def translate(words: Sequence[str]) -> list[str]:
    """Return our command for MinIO's, and set its variables; any other command stays as it is."""
    if "server" not in words[:1] and list(words[:2]) != ["minio", "server"]:
        return list(words)
    options = _parser().parse_intermixed_args(words[words.index("server") + 1 :])
    _refuse_silent_loss_of_tls(options.certs_dir)
    folder = _data_directory(options.folder or os.environ.get("MINIO_VOLUMES", "").split())
    os.environ["RS3GW_DATA_DIR"] = str(folder)
    if address := options.address or os.environ.get("MINIO_ADDRESS"):
        os.environ["RS3GW_BIND_ADDR"] = f"0.0.0.0{address}" if address[0] == ":" else address  # noqa: S104
    if options.json:
        _set_default("RS3GW_LOG_FORMAT", "json")
    for theirs, ours in _EQUIVALENTS.items():
        _set_default(ours, os.environ.get(theirs, ""))
    _set_default("RS3GW_INIT_BUCKETS", ",".join(_first_buckets(folder)))
    for note in _notes(has_console=bool(options.console_address)):
        sys.stderr.write(f"rs3gw: {note}\n")
    return ["serve", "--init", "--worker"]


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="rs3gw server", description="Run a node with the command line of MinIO."
    )
    parser.add_argument("folder", nargs="*", help="the data directory")
    parser.add_argument("--address", "-address", help="HOST:PORT or :PORT of S3 and the admin")
    parser.add_argument("--console-address", "-console-address", help="has no effect")
    parser.add_argument("--certs-dir", "-S", help="needs RS3GW_TLS_CERT and RS3GW_TLS_KEY")
    parser.add_argument("--json", action="store_true", help="log as JSON")
    parser.add_argument("--quiet", "--anonymous", "--compat", action="store_true", help="no effect")
    return parser


def _refuse_silent_loss_of_tls(certs_dir: str | None) -> None:
    folder = certs_dir or os.path.expanduser("~/.minio/certs")  # noqa: PTH111  (there may be no home)
    has_tls = certs_dir or os.access(f"{folder}/public.crt", os.F_OK)
    if has_tls and not env.is_set("RS3GW_TLS_CERT"):
        _refuse(
            f"For HTTPS, set RS3GW_TLS_CERT={folder}/public.crt and "
            f"RS3GW_TLS_KEY={folder}/private.key."
        )


def _data_directory(folders: Sequence[str]) -> Path:
    if not folders:
        _refuse("Name a folder, as in `rs3gw server /data`, or run `rs3gw serve`.")
    if any("://" in folder for folder in folders):
        _refuse("Name one folder, not other servers: further nodes join with `rs3gw setup`.")
    if len(folders) > 1 or "..." in folders[0]:
        _refuse("Name one folder for the index, and list the disks in RS3GW_BODY_DIRS.")
    folder = Path(folders[0])
    if os.access(folder / ".minio.sys", os.F_OK):
        _refuse(
            f"{folder} holds MinIO's data, which rs3gw cannot read and has not touched. Give rs3gw "
            "an empty volume, run MinIO beside it, and use Buckets > Move from MinIO in the admin."
        )
    with suppress(OSError):
        folder.mkdir(mode=0o700, parents=True)
    if not os.access(f"{folder}/.", os.R_OK | os.W_OK):
        _refuse(
            f"The user {os.geteuid()} cannot write to the folder {folder}. Give it to that user "
            "with chown, or name its owner under `user:` in the compose file."
        )
    return folder


def _first_buckets(folder: Path) -> Iterator[str]:
    for item in os.environ.get("MINIO_DEFAULT_BUCKETS", "").replace(";", ",").split(","):
        yield from item.partition(":")[0].split()
    # MinIO takes folders for buckets, so many compose files begin with `mkdir /data/photos`.
    found = sorted(folder.iterdir())
    if all(path.is_dir() or path.name.startswith(".") for path in found):
        yield from (path.name for path in found if not check_new_bucket_name(path.name))


def _notes(*, has_console: bool) -> Iterator[str]:
    if has_console or "MINIO_CONSOLE_ADDRESS" in os.environ:
        yield "There is no console port. The admin is at /admin/ on the port of S3."
    if ":" in os.environ.get("MINIO_DEFAULT_BUCKETS", ""):
        yield "The buckets of MINIO_DEFAULT_BUCKETS start private. `mc anonymous set` opens one."
    used = {*_EQUIVALENTS, *_EQUIVALENTS.values(), *_OTHERS_IN_USE}
    if ignored := sorted(name for name in os.environ.keys() - used if name.startswith("MINIO_")):
        yield f"These variables have no effect: {', '.join(ignored)}."


def _set_default(name: str, value: str) -> None:
    if value and not env.is_set(name.removesuffix("_FILE")):
        os.environ[name] = value


def _refuse(message: str) -> NoReturn:
    sys.exit(f"rs3gw: {message}")
