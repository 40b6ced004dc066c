"""Configure object lock on a bucket."""

from replication.log.writes import bucket_writes
from rs3gw.storage.selectors import get_bucket

LOCK = (
    "<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{}"
    "</ObjectLockConfiguration>"
)
DEFAULT = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>9</Days></DefaultRetention></Rule>"


def configure(name, rule=""):
    bucket = get_bucket(name)
    bucket_writes.put_bucket_setting(bucket=bucket, name="object_lock", value=LOCK.format(rule))
