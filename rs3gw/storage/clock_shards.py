"""The clock of this node: a row for each shard of its log, which numbers and dates its changes."""

import zlib
from functools import lru_cache

from django.db import connection, transaction

from rs3gw.common import identity, ids, process_state
from rs3gw.storage.models import (
    ClockShard,
)

POSTGRESQL_SHARDS = 4
# This shard orders the changes that belong to no bucket.
CONTROL_SHARD = 0


def init_clock() -> None:
    """Make the clock's rows on the first start; check that they are this node's afterwards.

    Raises:
        IdentityError: The database belongs to another data directory.
    """
    actor = identity.ensure().actor
    shards = POSTGRESQL_SHARDS if connection.vendor == "postgresql" else 1
    with transaction.atomic():
        if not ClockShard.objects.exists():
            ClockShard.objects.bulk_create(
                ClockShard(shard=shard, actor=ids.shard_actor(actor, shard))
                for shard in range(shards)
            )
        stored = ClockShard.objects.get(shard=0).actor
    shard_count.cache_clear()
    if stored != actor and _finish_actor_renewal(stored):
        return
    if stored != actor:
        raise identity.IdentityError(
            f"{identity.path()} names writer {actor}, the database names {stored}: this database "
            "and this data directory do not belong together. Put the right one back, or replace "
            "the node: see docs/guide/disasters.md"
        )


def _finish_actor_renewal(stored: int) -> bool:
    """Adopt the writer id that the database took before a crash; return whether there was one."""
    proposed = identity.load_proposed()
    if proposed is None or proposed.actor != stored:
        return False
    identity.adopt_proposed()
    return True


def change_actor(actor: int) -> list[tuple[int, int]]:
    """Let every shard count under a new writer id, from 1; return the old ids and their counts.

    Positions in the log go on, so lanes keep their place. Runs in the caller's transaction.
    """
    former = []
    for clock_row in ClockShard.objects.select_for_update().order_by("shard"):
        former.append((clock_row.actor, clock_row.seq))
        ClockShard.objects.filter(shard=clock_row.shard).update(
            actor=ids.shard_actor(actor, clock_row.shard), seq=0
        )
    return former


@process_state.resettable
@lru_cache(maxsize=1)
def shard_count() -> int:
    """Return the number of shards of this node's log, fixed when the node was made."""
    return ClockShard.objects.count() or 1


def shard_of(bucket_name: str, key: str) -> int:
    """Return the shard of the log that orders the changes of a key."""
    count = shard_count()
    return 0 if count == 1 else zlib.crc32(f"{bucket_name}\0{key}".encode()) % count
