"""Keeps an account from lifting the blocks of public access that staff have set.

They are a setting of their own, which no change by the account replaces, not even a concurrent one.
"""

from contextlib import suppress

from django.contrib.auth.models import User

from replication.log import bucket_state, registers
from replication.log.errors import WriteIndeterminate
from replication.log.writes import bucket_writes
from rs3gw.s3 import bucket_settings
from rs3gw.s3.accounts import other_accounts
from rs3gw.s3.accounts.core.checks import ROOT
from rs3gw.s3.core.policies import public_access_locks
from rs3gw.s3.core.policies.ownership import PublicAccessBlock
from rs3gw.s3.core.policies.public_access_locks import SETTING, Locks, Rank
from rs3gw.storage.models import Bucket


def locks_of(bucket: Bucket) -> Locks:
    kind = registers.settings_of(*bucket_state.undeleted_generations(bucket))
    config = bucket_settings.for_bucket(bucket)
    if kind.last_write(SETTING) or _is_of_staff(bucket):
        return public_access_locks.from_text(config.texts.get(SETTING, ""))
    # Up to 807d75d1, only its author tells that a block is of staff.
    last = kind.last_write("public_access_block")
    author = last and User.objects.filter(username=last.author, is_staff=True).first()
    if not author:
        return {}
    rank = Rank.ADMIN if author.is_superuser else Rank.OPERATOR
    return public_access_locks.after_saving({}, config.public_access_block, rank)


def admit_change(bucket: Bucket, wanted: PublicAccessBlock, by: Rank, author: str) -> None:
    """Refuse a block that lifts what a higher rank has set; else note who has set its parts."""
    before = locks_of(bucket)
    after = public_access_locks.after_saving(before, wanted, by)
    if not before and (not after or _is_of_staff(bucket)):
        return
    if by is Rank.ACCOUNT and SETTING in bucket_settings.for_bucket(bucket).texts:
        return
    # It is stored on this node then, and the block must follow.
    with suppress(WriteIndeterminate):
        if text := public_access_locks.to_text(after):
            bucket_writes.put_bucket_setting(bucket=bucket, name=SETTING, value=text, author=author)
        else:
            bucket_writes.delete_bucket_setting(bucket=bucket, name=SETTING, author=author)


def _is_of_staff(bucket: Bucket) -> bool:
    """The keys of root are those of staff, unless it has been given to a team."""
    return bucket.owner == ROOT and not other_accounts.is_team(ROOT)
