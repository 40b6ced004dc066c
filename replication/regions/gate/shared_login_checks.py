"""Refuses a shared login the changes of a copy that would be held if its region had sent them."""

from replication.core.setting_table import SETTINGS, Standby
from replication.regions.agreed import own_people
from replication.regions.gate import mirror_changes
from replication.regions.standby import held_changes
from rs3gw.people.current_login import OwnPersonNeeded
from rs3gw.storage.models import Bucket


def check_setting(bucket: Bucket, name: str, text: str) -> None:
    """Raise `OwnPersonNeeded` for a weaker setting; `text` is "" to remove the setting."""
    if SETTINGS[name].standby is not Standby.SAME_UNLESS_WEAKER or not own_people.refuses(bucket):
        return
    if mirror_changes.describe_weaker_value(bucket, name, text):
        raise OwnPersonNeeded(f"weaken the {SETTINGS[name].label} of {bucket.name}")


def check_deletion(bucket: Bucket) -> None:
    """Raise `OwnPersonNeeded` for the removal of a copy, unless that was approved."""
    if own_people.refuses(bucket):
        deletion = held_changes.find(bucket, held_changes.DELETION)
        if deletion is None or deletion.state != held_changes.APPROVED:
            raise OwnPersonNeeded(f"remove the copy {bucket.name}")
