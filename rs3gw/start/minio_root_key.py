"""Reads MinIO's root user and password, which become the first access key of a new node.

This lets clients keep their credentials when rs3gw replaces MinIO. The values come from
MINIO_ROOT_USER and MINIO_ROOT_PASSWORD. Either value may instead be in a file, whose path is in
MINIO_ROOT_USER_FILE or MINIO_ROOT_PASSWORD_FILE. The imported helper `variable` handles both cases.

`first_key` calls `read` when the node starts, and creates the access key.
"""

import os
from contextlib import suppress

from rs3gw.common.environment.minio_drives import MASTER_KEY_VARIABLE, ROOT_KEY_VARIABLES, variable
from rs3gw.common.errors import SettingError

# The name of an empty marker file in the data directory. Normally only a node's first start takes
# MinIO's root user as an access key. If `rs3gw server` creates a node without a root user, it
# leaves this file, so that a later start may still do so. `first_key` then deletes the file.
AWAITED_MARK = ".awaits-root-user"


def read() -> tuple[str, str]:
    """Return MinIO's root user and password as access key and secret; ("", "") if neither is set.

    Raises:
        SettingError: One of the two cannot be read, or is not valid for an access key.
    """
    # Imported here, because `checks` loads the code for S3 policies. Every command imports this
    # module, but few commands need that code.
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
    """Read MinIO's secret files into the environment, before the process drops root's privileges.

    Afterwards the process may be unable to read the files. For example, MINIO_ROOT_USER gets the
    contents of the file that MINIO_ROOT_USER_FILE names, and the latter variable is removed. The
    same happens for the password, and for the master key with which MinIO encrypts objects.

    A file that cannot be read is skipped here, and is reported when its value is needed.
    """
    for name in (*ROOT_KEY_VARIABLES, MASTER_KEY_VARIABLE):
        with suppress(SettingError):
            if value := variable(name):
                os.environ[name] = value
                os.environ.pop(f"{name}_FILE", None)
