"""Restores a backup as a rehearsal."""

from django.conf import settings

from replication.log import write_holds
from replication.models import ReplicationRegion
from replication.regions.read_through import allowed_buckets
from rs3gw.backup import services
from rs3gw.backup.core import unfinished_imports
from rs3gw.backup.region import first_node
from rs3gw.backup.region.finding import Found, Location
from rs3gw.backup_status import object_check_state
from rs3gw.common import clock, node_confirmation
from rs3gw.common.environment import rehearsal_mark
from rs3gw.storage import commit


def restore(
    location: Location,
    found: Found,
    *,
    is_replacing: bool = False,
    allows_damage: bool = False,
    spent_seconds: float = 0.0,
) -> tuple[services.Summary, list[str]]:
    """Like `first_node.restore`. It replaces only an earlier rehearsal, and its mark stays.

    Args:
        spent_seconds: How long it took to find the backup.
    """
    folder, began_at = settings.RS3GW_DATA_DIR, clock.monotonic() - spent_seconds
    rehearsal_mark.require_restorable(folder, is_rehearsal=True)
    node_confirmation.mark_rehearsal()
    outcome = first_node.restore(
        location, found, is_replacing=is_replacing, allows_damage=allows_damage
    )
    _stand_alone()
    object_check_state.forget()
    record = rehearsal_mark.Record(
        backup=f"{location.plan.destination}/{found.file}",
        backup_made_at=found.made_at.timestamp(),
        restored_at=clock.now(),
        restore_seconds=round(clock.monotonic() - began_at, 1),
        importing_buckets=tuple(unfinished_imports.buckets_in(outcome[0].manifest)),
    )
    rehearsal_mark.save(folder, record)
    return outcome


def _stand_alone() -> None:
    """Take a standby's writes, and do not look for missing keys in other regions."""
    commit.run(write_holds.update_buckets)
    for region in ReplicationRegion.objects.values_list("name", flat=True):
        allowed_buckets.save_offer(region, ())
