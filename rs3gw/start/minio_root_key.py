"""MinIO's root user as the first access key of a new node."""

import os
from contextlib import suppress

from rs3gw.common.environment.minio_drives import MASTER_KEY, ROOT_KEY, variable
from rs3gw.common.errors import SettingError

# In the data directory of a node that `server` has made without a root user. It takes one later.
AWAITED_MARK = ".awaits-root-user"


def read() -> tuple[str, str]:
    """Return access key and secret, both "" if neither is set; raise `SettingError` if unusable."""
    # Every command imports this module, and few need the policies that these load.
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
    """Read the files now, for a process that will lose the right to."""
    for name in (*ROOT_KEY, MASTER_KEY):
        with suppress(SettingError):
            if value := variable(name):
                os.environ[name] = value
                os.environ.pop(f"{name}_FILE", None)
