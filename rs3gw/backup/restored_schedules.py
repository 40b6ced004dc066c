"""What the schedule of a restored region waits for before its first backup."""

import os

from rs3gw.backup.core.backup_format import BackupError
from rs3gw.backup_status import other_instances
from rs3gw.backup_status.core.backup_plans import Schedule
from rs3gw.backup_status.node_backups import name_of


def has_restored_key(schedule: Schedule) -> bool:
    """Return whether its backup key came out of a backup, and nobody has given one since."""
    return schedule.key_line != other_instances.own_line()


def is_restored_from_copy(schedule: Schedule) -> bool:
    same = "", schedule.address, os.path.realpath(schedule.destination)
    return schedule.restored_from.rpartition("/")[0] not in same


def waiting_for_key(schedule: Schedule) -> BackupError:
    return BackupError(
        "The schedule waits for a key: the restore has brought back a backup key that was "
        "replaced later. Give the current one, or a new one: "
        f"`rs3gw backup schedule --name {name_of(schedule.id)} --key-file FILE`."
    )


def waiting_for_destination(schedule: Schedule) -> BackupError:
    return BackupError(
        f"The schedule waits: this region was restored from a copy, and {schedule.destination} has "
        "the backups of the original. If the original is gone for good, run "
        f"`rs3gw backup take-over --name {name_of(schedule.id)}`. Otherwise choose another "
        "destination."
    )
