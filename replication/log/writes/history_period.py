"""Sets how long a bucket keeps its history."""

from replication.log.errors import ControlError
from replication.log.writes import bucket_writes
from rs3gw.common import clock
from rs3gw.storage import past_versions
from rs3gw.storage.core.version_at_time import DAYS_MAX, History
from rs3gw.storage.models import Bucket

SETTING = "history"


def check(*, days: int = 0, delete_older: bool = False) -> None:
    if not 0 <= days <= DAYS_MAX:
        raise ControlError(f"History is kept for 1 to {DAYS_MAX} days; 0 turns it off.")
    if delete_older and not days:
        raise ControlError("Give a number of days after which older versions are deleted.")


def save(bucket: Bucket, *, days: int = 0, delete_older: bool = False, author: str) -> None:
    """Keep history for so many days, which turns versioning on; 0 ends the protection."""
    check(days=days, delete_older=delete_older)
    if not days:
        bucket_writes.delete_bucket_setting(bucket=bucket, name=SETTING, author=author)
        return
    since = past_versions.history_complete_since(bucket) or clock.utcnow()
    kept = History(days, delete_older, int(since.timestamp() * 1000))
    for name, text in (("versioning", "Enabled"), (SETTING, kept.to_text())):
        bucket_writes.put_bucket_setting(bucket=bucket, name=name, value=text, author=author)
