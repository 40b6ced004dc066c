"""Reads MinIO's root user and password, which become the first access key of a new node.

This lets clients keep their credentials when rs3gw replaces MinIO. The values come from
MINIO_ROOT_USER and MINIO_ROOT_PASSWORD. Either value may instead be in a file, whose path is in
MINIO_ROOT_USER_FILE or MINIO_ROOT_PASSWORD_FILE.

`variable` returns a variable's value, from its file if it has one.
"""

import os
from contextlib import suppress

from rs3gw.common.environment.minio_drives import MASTER_KEY_VARIABLE, ROOT_KEY_VARIABLES, variable
from rs3gw.common.errors import SettingError

# The name of a file in the data directory of a node that `rs3gw server` has created without a root
# user. While the file exists, a later start may still take the root user as an access key. Other
# modules write and read the file.
AWAITED_MARK = ".awaits-root-user"


def read() -> tuple[str, str]:
    """Return MinIO's root user and password as access key and secret; ("", "") if neither is set.

    Raises:
        SettingError: One of the two cannot be read, or is not valid for an access key.
    """
    # Imported late, because every command imports this module, and few need the code for policies
    # that `checks` loads.
    from rs3gw.s3.accounts.core import checks

    user_variable, password_variable = ROOT_KEY_VARIABLES
    user, password = variable(user_variable), variable(password_variable)
    if user or password:
        if problem := checks.access_key_id_problem(user):
            raise SettingError(user_variable, user, f"it becomes the first access key. {problem}")
        if problem := checks.secret_key_problem(password):
            why = f"it becomes the secret of the first access key. {problem.rstrip('.')}"
            shown_value = "(hidden)" if password else ""
            raise SettingError(password_variable, shown_value, why)
    return user, password


def move_files_to_variables() -> None:
    """Replace MinIO's `NAME_FILE` variables by `NAME` variables with the contents of the files.

    This covers the root user, its password and the master key. Call this before the process drops
    the privileges that it needs to read those files. A file that cannot be read is skipped here,
    and is reported when its value is needed.
    """
    for name in (*ROOT_KEY_VARIABLES, MASTER_KEY_VARIABLE):
        with suppress(SettingError):
            if value := variable(name):
                os.environ[name] = value
                os.environ.pop(f"{name}_FILE", None)
