"""Recognises writes that this node has forgotten because its database was replaced by an old copy.

Regions (clusters that replicate to each other) compare their objects. Suppose that another region
has an object that this node once wrote, but this node lacks the object. Either the object was
deleted here, or the database has forgotten the write. The comparison asks `includes` to find out.

Each write has the ID of its writer (`actor`), that writer's sequence number, and a timestamp
(`hlc`, an integer from a hybrid logical clock). A node has several writers, each with a
`ClockShard` row. Normally a sequence number that the writer has already issued proves that the
database has seen the write. But an old copy of the database issues the same numbers again.

So the timestamp decides. At each start `blind_periods` records a *gap* for each writer: the time
from the writer's newest write in the database to the start. After an ordinary restart, no write
falls into the gap. But if Monday's database is put back on Wednesday, Tuesday's writes do.
"""

from rs3gw.storage.disks import blind_periods


def includes(actor: int, written_hlc: int) -> bool:
    """Return whether a write lies in a gap, which means that the database has forgotten it."""
    return any(
        gap.actor == actor and gap.after_hlc < written_hlc < gap.before_hlc
        for gap in blind_periods.gaps()
    )
