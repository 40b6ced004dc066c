"""Lets root act as the owner of the data directory, so that the node can use what it writes."""

import os
import pwd
from contextlib import suppress

from django.conf import settings


def switch_user() -> None:
    """Become the owner of the data directory for good, if this process is root and that is not."""
    if os.geteuid() != 0:
        return
    with suppress(FileNotFoundError):
        owner = settings.RS3GW_DATA_DIR.stat()
        if owner.st_uid != 0:
            _become(owner.st_uid, owner.st_gid)


def _become(uid: int, gid: int) -> None:
    try:
        os.initgroups(pwd.getpwuid(uid).pw_name, gid)
    except KeyError:
        # In a container, a user may have no name.
        os.setgroups([gid])
    os.setgid(gid)
    os.setuid(uid)
