"""MinIO's root user as the first access key of a new node."""

import os
from contextlib import suppress
from pathlib import Path

from rs3gw.common.errors import SettingError
from rs3gw.common.text_files import decode_text

VARIABLES = ("MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD")
# Where MinIO looks for a file that is named without a folder.
SECRETS = Path("/run/secrets")
# In the data directory of a node that `server` has made without a root user. It takes one later.
AWAITED_MARK = ".awaits-root-user"


def read() -> tuple[str, str]:
    """Return access key and secret, both "" if neither is set; raise `SettingError` if unusable."""
    # Every command imports this module, and few need the policies that these load.
    from rs3gw.s3.accounts.core import checks

    user, password = map(_value, VARIABLES)
    if user or password:
        if problem := checks.access_key_id_problem(user):
            raise SettingError(VARIABLES[0], user, f"it becomes the first access key. {problem}")
        if problem := checks.secret_key_problem(password):
            why = f"it becomes the secret of the first access key. {problem.rstrip('.')}"
            raise SettingError(VARIABLES[1], "(hidden)" if password else "", why)
    return user, password


def move_files_to_variables() -> None:
    """Read the files now, for a process that will lose the right to."""
    for name in VARIABLES:
        with suppress(SettingError):
            if value := _value(name):
                os.environ[name] = value
                os.environ.pop(f"{name}_FILE", None)


def _value(name: str) -> str:
    """As in MinIO, the file in `NAME_FILE` wins if it exists."""
    value, file_name = os.environ.get(name, ""), os.environ.get(f"{name}_FILE")
    if not file_name:
        return value
    file = Path(file_name) if os.access(file_name, os.F_OK) else SECRETS / file_name
    try:
        return decode_text(file.read_bytes()).strip()
    except (OSError, UnicodeDecodeError) as error:
        if value and isinstance(error, FileNotFoundError):
            return value
        raise SettingError(f"{name}_FILE", file_name, f"the file cannot be read: {error}") from None
