"""Resolves MinIO's environment variables to the values that MinIO itself would use.

rs3gw can be started in place of a MinIO server, with the same drives and the same environment. It
must then arrive at the same root user, password and settings as MinIO did. But MinIO takes a value
from several places:

- the variable itself, such as `MINIO_ROOT_USER`, or its deprecated name, `MINIO_ACCESS_KEY`;
- a *secret file*, which contains just that value, and whose path is in `MINIO_ROOT_USER_FILE`;
- the *file of variables*, which has `NAME=value` lines, and is named by `MINIO_CONFIG_ENV_FILE`.

Under the current names, the file of variables wins over a secret file, and a secret file wins over
the variable itself.

The code that starts or sets up such a node calls `resolve`, which merges the deprecated names and
the file of variables into `os.environ`. Secret files are read later, by `minio_drives.variable`.
"""

import os
from pathlib import Path

from rs3gw.common import path_checks
from rs3gw.common.environment import minio_drives
from rs3gw.common.errors import SettingError
from rs3gw.common.text_files import decode_text

CONFIG_FILE = "MINIO_CONFIG_ENV_FILE"

# The next two constants name variables that rs3gw sets for its module `key_review`, which looks for
# imported access keys that MinIO would have refused. Environment variables survive an `exec`.
#
# Set by `rs3gw server`, which runs with MinIO's whole environment. Without this mark, `key_review`
# warns that it may not have seen all of MinIO's variables.
ARE_COMPLETE = "_RS3GW_HAS_MINIO_VARIABLES"
# Set by `resolve` to the root user that the file of variables overrides. Suppose that the
# environment says "minioadmin" and the file says "alice". MinIO accepted only "alice", but rs3gw
# 0.5.0 may have imported an access key "minioadmin". `key_review` finds that key by this variable.
REPLACED_ROOT_USER = "_RS3GW_REPLACED_MINIO_ROOT_USER"

# MinIO's container image presets these variables to these names of secret files. MinIO ignores such
# a default if the file does not exist.
_DEFAULT_SECRET_FILES = {
    "MINIO_ACCESS_KEY_FILE": "access_key",
    "MINIO_SECRET_KEY_FILE": "secret_key",
    "MINIO_ROOT_USER_FILE": "access_key",
    "MINIO_ROOT_PASSWORD_FILE": "secret_key",
    "MINIO_KMS_SECRET_KEY_FILE": "kms_master_key",
}
# The variables for the root user and password have two names each.
_CURRENT_NAME_BY_DEPRECATED = {
    "MINIO_ACCESS_KEY": "MINIO_ROOT_USER",
    "MINIO_SECRET_KEY": "MINIO_ROOT_PASSWORD",
}
# MinIO evaluates these variables before it reads `MINIO_CONFIG_ENV_FILE`, so they have no effect in
# that file.
_IGNORED_IN_VARIABLES_FILE = frozenset(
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
    """Apply MinIO's file of variables and its deprecated variable names to `os.environ`.

    MinIO does the same when it starts. A second call changes nothing.

    Raises:
        SettingError: The file of variables exists, but it cannot be read.
    """
    _unset_absent_default_secret_files()
    # Secret files: rename `MINIO_ACCESS_KEY_FILE` to `MINIO_ROOT_USER_FILE`, and likewise for the
    # password.
    for deprecated_name, current_name in _CURRENT_NAME_BY_DEPRECATED.items():
        if secret_file := os.environ.pop(f"{deprecated_name}_FILE", ""):
            os.environ.setdefault(f"{current_name}_FILE", secret_file)
    # Apply the file of variables. `MINIO_CONFIG_ENV_FILE` is unset so that the file is read only
    # once, because the process may later lose the right to read the file.
    if variables_file := os.environ.pop(CONFIG_FILE, ""):
        _apply_variables_file(_read_variables_file(variables_file))
    # Plain values: copy `MINIO_ACCESS_KEY` to `MINIO_ROOT_USER`, and likewise for the password.
    # This comes last, because the file of variables may use the deprecated names too.
    for deprecated_name, current_name in _CURRENT_NAME_BY_DEPRECATED.items():
        if os.environ.get(deprecated_name) and not os.environ.get(current_name):
            os.environ[current_name] = os.environ[deprecated_name]


def _unset_absent_default_secret_files() -> None:
    """Unset each `*_FILE` variable that names a default secret file which does not exist."""
    for name, default_file in _DEFAULT_SECRET_FILES.items():
        if os.environ.get(name) != default_file:
            continue
        # The file may be in the working directory, or in the container's folder of secrets.
        paths = (Path(default_file), minio_drives.SECRETS / default_file)
        if not any(map(path_checks.seems_to_exist, paths)):
            del os.environ[name]


def _apply_variables_file(values: dict[str, str]) -> None:
    """Copy the `MINIO_*` entries of the file of variables into `os.environ`.

    As in MinIO, the file's values replace the values from the environment and from secret files.
    If the file sets a root user or password, the previous user is saved in `REPLACED_ROOT_USER`.
    """
    # `ROOT_KEY_VARIABLES` are `MINIO_ROOT_USER` and `MINIO_ROOT_PASSWORD`.
    sets_root_credentials = any(
        name in values for name in (*minio_drives.ROOT_KEY_VARIABLES, *_CURRENT_NAME_BY_DEPRECATED)
    )
    if sets_root_credentials:
        # `variable` reads the secret file if there is one, and else the variable itself.
        user = minio_drives.variable("MINIO_ROOT_USER") or os.environ.get("MINIO_ACCESS_KEY", "")
        os.environ[REPLACED_ROOT_USER] = user
    for name, value in values.items():
        if name.startswith("MINIO_") and name not in _IGNORED_IN_VARIABLES_FILE:
            os.environ[name] = value
            if name in (*minio_drives.ROOT_KEY_VARIABLES, minio_drives.MASTER_KEY_VARIABLE):
                # The root user, its password and the encryption key can have secret files. Unset
                # the secret file, or `minio_drives.variable` would prefer it to this value.
                os.environ.pop(f"{name}_FILE", None)


def _read_variables_file(path: str) -> dict[str, str]:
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
