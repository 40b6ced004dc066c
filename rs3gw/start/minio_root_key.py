"""Reads MinIO's root user and password, which become the first access key of a new node.

This lets clients keep their credentials when rs3gw replaces MinIO. The values come from
MINIO_ROOT_USER and MINIO_ROOT_PASSWORD, or from the files that the same variables with the ending
`_FILE` name.
"""

import os
from contextlib import suppress

from rs3gw.common.environment.minio_drives import MASTER_KEY, ROOT_KEY, variable
from rs3gw.common.errors import SettingError

# The name of a file in the data directory of a node that `rs3gw server` has created without a root
# user. While the file exists, a later start may still take the root user as an access key.
AWAITED_MARK = ".awaits-root-user"


def read() -> tuple[str, str]:
    """Return MinIO's root user and password as access key and secret; ("", "") if neither is set.

    Raises:
        SettingError: One of the two cannot be read, or is not valid for an access key.
    """
    # Imported late, because every command imports this module, and few need the code for policies
    # that `checks` loads.
    from rs3gw.s3.accounts.core import checks

    user, password = map(variable, ROOT_KEY)
    if user or password:
        if problem := checks.access_key_id_problem(user):
            raise SettingError(ROOT_KEY[0], user, f"it becomes the first access key. {problem}")
        if problem := checks.secret_key_problem(password):
            why = f"it becomes the secret of the first access key. {problem.rstrip('.')}"
            raise SettingError(ROOT_KEY[1], "(hidden)" if password else "", why)
    return user, password


def move_files_to_variables() -> None:
    """Replace MinIO's `NAME_FILE` variables by `NAME` variables with the contents of the files.

    Call this before the process drops the privileges that it needs to read those files. A file that
    cannot be read is skipped here, and is reported when its value is needed.
    """
    for name in (*ROOT_KEY, MASTER_KEY):
        with suppress(SettingError):
            if value := variable(name):
                os.environ[name] = value
                os.environ.pop(f"{name}_FILE", None)
