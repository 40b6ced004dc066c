"""Resolves MinIO's environment variables to the values that MinIO itself would use.

rs3gw can be started in place of a MinIO server, with the same drives and the same environment. It
must then arrive at the same root user, password and settings as MinIO did. But MinIO takes a value
from several places:

- the variable itself, such as `MINIO_ROOT_USER`, or its older name, such as `MINIO_ACCESS_KEY`;
- a *secret file*, which contains just that value, and whose path is in `MINIO_ROOT_USER_FILE`;
- the *file of variables*, which has `NAME=value` lines, and is named by `MINIO_CONFIG_ENV_FILE`.

The code that starts or sets up such a node calls `resolve`, which merges the older names and the
file of variables into `os.environ`. Secret files are read later, by `minio_drives.variable`.
"""

import os
from pathlib import Path

from rs3gw.common.environment import minio_drives
from rs3gw.common.errors import SettingError
from rs3gw.common.text_files import decode_text

CONFIG_FILE = "MINIO_CONFIG_ENV_FILE"
# The next two constants name variables of rs3gw's own. The module `key_review` reads them to find
# imported access keys that work here but did not work in MinIO. They are kept in the environment so
# that they survive when the process replaces itself with `exec`.
#
# `rs3gw server` sets this variable to say that the process has all of MinIO's variables. A node
# that was made by `rs3gw setup` has only the variables which that command has copied.
ARE_COMPLETE = "_RS3GW_HAS_MINIO_VARIABLES"
# If the file of variables overrides the root user or password, this variable keeps the root user
# from before the override. MinIO accepted only the file's values.
REPLACED_ROOT_USER = "_RS3GW_REPLACED_MINIO_ROOT_USER"
# MinIO's container image sets these defaults. MinIO ignores a default whose file does not exist.
_DEFAULTS_OF_IMAGE = {
    "MINIO_ACCESS_KEY_FILE": "access_key",
    "MINIO_SECRET_KEY_FILE": "secret_key",
    "MINIO_ROOT_USER_FILE": "access_key",
    "MINIO_ROOT_PASSWORD_FILE": "secret_key",
    "MINIO_KMS_SECRET_KEY_FILE": "kms_master_key",
}
# The former names of the root user's variables, each with its current name.
_OLDER_NAMES = {"MINIO_ACCESS_KEY": "MINIO_ROOT_USER", "MINIO_SECRET_KEY": "MINIO_ROOT_PASSWORD"}
# MinIO evaluates these variables before it reads `MINIO_CONFIG_ENV_FILE`, so they have no effect in
# that file.
_USED_BEFORE_FILE = frozenset(
    {
        "MINIO_ACCESS_KEY_FILE",
        "MINIO_SECRET_KEY_FILE",
        "MINIO_ROOT_USER_FILE",
        "MINIO_ROOT_PASSWORD_FILE",
        "MINIO_ADDRESS",
        CONFIG_FILE,
    }
)


def current() -> dict[str, str]:
    """Return the variables of this process whose names begin with `MINIO_`."""
    return {name: value for name, value in os.environ.items() if name.startswith("MINIO_")}


def resolve() -> None:
    """Apply MinIO's file of variables and its older variable names to `os.environ`.

    MinIO does the same when it starts. A second call changes nothing.

    Raises:
        SettingError: The file of variables exists, but it cannot be read.
    """
    _drop_defaults_without_file()
    # Rename `MINIO_ACCESS_KEY_FILE` to `MINIO_ROOT_USER_FILE`, and likewise for the password.
    for older, newer in _OLDER_NAMES.items():
        if secret_file := os.environ.pop(f"{older}_FILE", ""):
            os.environ.setdefault(f"{newer}_FILE", secret_file)
    # Apply the file of variables. `MINIO_CONFIG_ENV_FILE` is unset so that the file is read only
    # once, because the process may later lose the right to read the file.
    if variables_file := os.environ.pop(CONFIG_FILE, ""):
        _apply(_read_file(variables_file))
    # Copy the values from the former names last, because the file may use those names too.
    for older, newer in _OLDER_NAMES.items():
        if os.environ.get(older) and not os.environ.get(newer):
            os.environ[newer] = os.environ[older]


def _drop_defaults_without_file() -> None:
    """Unset each variable that has the image's default, if the file that it names is absent."""
    for name, default_file in _DEFAULTS_OF_IMAGE.items():
        if os.environ.get(name) != default_file:
            continue
        # The file may be in the working directory, or in the container's folder of secrets.
        paths = (default_file, minio_drives.SECRETS / default_file)
        if not any(os.access(path, os.F_OK) for path in paths):
            del os.environ[name]


def _apply(values: dict[str, str]) -> None:
    """Copy the `MINIO_*` entries of the file of variables into `os.environ`.

    As in MinIO, the file's values replace the values from the environment and from secret files.
    If the file sets a root user or password, `REPLACED_ROOT_USER` is set first.
    """
    sets_root_key = any(
        name in values for name in (*minio_drives.ROOT_KEY_VARIABLES, *_OLDER_NAMES)
    )
    if sets_root_key:
        # `variable` reads the secret file if there is one, and else the variable itself.
        user = minio_drives.variable("MINIO_ROOT_USER") or os.environ.get("MINIO_ACCESS_KEY", "")
        os.environ[REPLACED_ROOT_USER] = user
    for name, value in values.items():
        if name.startswith("MINIO_") and name not in _USED_BEFORE_FILE:
            os.environ[name] = value
            if name in (*minio_drives.ROOT_KEY_VARIABLES, minio_drives.MASTER_KEY_VARIABLE):
                # Otherwise the secret file would win over this value.
                os.environ.pop(f"{name}_FILE", None)


def _read_file(path: str) -> dict[str, str]:
    """Read and parse the file of variables; return {} if it is absent.

    Raises:
        SettingError: The file cannot be read, or has a malformed line.
    """
    try:
        return parse(decode_text(Path(path).read_bytes()))
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        why = f"the file cannot be read: {error}. Correct the file, or remove this variable"
        raise SettingError(CONFIG_FILE, path, why) from None


def parse(text: str) -> dict[str, str]:
    """Parse MinIO's file of environment variables; raise `ValueError` for a malformed line.

    As in MinIO, a line is `NAME=value` with an optional `export`. A pair of quotes around the value
    is removed, and all other characters belong to the value.
    """
    values = {}
    for number, line in enumerate(map(str.strip, text.split("\n")), start=1):
        if not line or line.startswith("#"):
            continue
        name, equals_sign, value = line.removeprefix("export").strip().partition("=")
        if not equals_sign or "\0" in line:
            raise ValueError(f"line {number} is not NAME=value")
        is_quoted = len(value) > 1 and value[0] == value[-1] and value[0] in "'\""
        values[name] = value[1:-1] if is_quoted else value
    return values


def wants_encryption() -> bool:
    """Return whether `MINIO_KMS_AUTO_ENCRYPTION` asks for the encryption of every new object."""
    return os.environ.get("MINIO_KMS_AUTO_ENCRYPTION", "").lower() in ("on", "true", "1")
