"""Explains why a setting of a mirror's bucket has no effect here, or differs from the other one."""

from replication.core.setting_table import SETTINGS, Standby
from replication.log.writes import bucket_writes
from replication.regions.agreed import mirror_terms
from replication.regions.standby import held_changes
from rs3gw.storage.models import Bucket


def notes_for_setting(bucket: Bucket, name: str) -> list[str]:
    found = []
    if held := held_changes.find(bucket, name):
        state = "waits for approval" if held.state == held_changes.WAITING else "was rejected"
        found.append(f"A change from {held.region} {state} under Held changes: {held.description}")
    is_main_only = SETTINGS[name].standby is Standby.SAME_BUT_INACTIVE
    if not is_main_only or bucket_writes.get_bucket_setting(bucket, name) is None:
        return found
    if name == "lifecycle" and held_changes.is_original_deleted(bucket):
        found.append("These rules do not run: the original of this copy was deleted.")
    elif not mirror_terms.is_main_for(bucket) and (name != "logging" or bucket.writes_held_for):
        found.append("This has no effect here while this region is the standby.")
    return found
