"""What a standby refuses, whether a key asks by S3 or IAM, or a member in the admin or by REST.

Writes of objects are refused where they are stored, for staff too. Staff may change a standby's
settings and accounts: they must be able to protect it while the main region is down.
"""

from replication.log.errors import WritesHeld
from replication.regions.agreed import mirror_terms
from rs3gw.common import node_confirmation
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES


def refuse_bucket_change(bucket: Bucket) -> None:
    """Refuse to delete a mirror's bucket or change its settings while its writes are refused."""
    if bucket.writes_held_for and mirror_terms.mirrors_with_bucket(bucket):
        raise WritesHeld(bucket.writes_held_for)


def refuse_account_change(account: str) -> None:
    """Refuse to add or change users, members and keys, unless the account writes in this region.

    Do not ask before a removal: that may be urgent, and wins over concurrent changes.
    """
    if node_confirmation.is_rehearsal():
        return
    writable = Bucket.objects.filter(owner=account, state__in=SERVED_STATES, writes_held_for="")
    for mirror in mirror_terms.active_mirrors():
        if mirror_terms.roles(mirror).refuses_writes and not writable.exists():
            raise WritesHeld(
                mirror.region,
                f"This region is the standby of {mirror.region}. Nothing was changed. Send the "
                "request there.",
            )
