"""Records the changes of management commands in the audit log."""

import getpass
import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any

from rs3gw.common import database
from rs3gw.common.logs import audit_trail

# Not audited: these run as long as the node does, or start their own nodes.
UNAUDITED_COMMANDS = frozenset({"serve", "worker", "devcluster", "demo"})
# Django's own commands change people without reporting it to the audit trail.
ALWAYS_RECORDED = frozenset({"changepassword", "createsuperuser"})


def system_user() -> str:
    """Return the OS user of this process; in a container, its uid may have no name."""
    try:
        return getpass.getuser()
    except KeyError, OSError:
        return f"uid {os.getuid()}"


def author() -> str:
    """Return the name of the system user who runs this command; under sudo, the calling user."""
    return os.environ.get("SUDO_USER") or system_user()


def is_command(user: Any) -> bool:
    """Return whether the user of a request stands for a command on a node, which has no login."""
    return bool(user.is_authenticated and user.pk is None)


@contextmanager
def audit_command(arguments: Sequence[str]) -> Iterator[None]:
    if not arguments or arguments[0] in UNAUDITED_COMMANDS:
        yield
        return
    with audit_trail.collect_changes() as changes:
        try:
            yield
        finally:
            if changes or arguments[0] in ALWAYS_RECORDED:
                record_command(arguments[0], changes)


def record_command(name: str, changes: list[audit_trail.Change]) -> None:
    """Write a command's changes to the audit log, and wait until the entry is durable."""
    from rs3gw.audit import services

    # Record only the command's name, because its arguments may contain a secret.
    services.record(services.Action(who=author(), via="command", action=name, changes=changes))
    database.wait_for_sync()
