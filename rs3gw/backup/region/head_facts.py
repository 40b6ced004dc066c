"""What a new head says about its backup: totals, keys, room, and the objects that it lacks."""

from dataclasses import replace
from itertools import islice

from django.conf import settings

from rs3gw.backup.core.backup_format import Totals
from rs3gw.backup.core.region_format import VERSIONS, Head
from rs3gw.backup.packs.pack_set import PackSet
from rs3gw.common import database

LACKING_NAMED_MAX = 1000
# A row in a database, with its indexes, is up to so many times as large as its JSON.
DATABASE_GROWTH = 2
_OBJECT = """
SELECT b.name, v.key FROM storage_objectversion v JOIN storage_bucket b ON b.id = v.bucket_id
WHERE v.id = (
    SELECT id FROM storage_objectversion WHERE sha256 = %s AND NOT (sha256 = '')
    UNION ALL SELECT version_id FROM storage_partreference WHERE sha256 = %s LIMIT 1
)
"""


def added_to(head: Head, packs: PackSet) -> Head:
    uses, sizes, limit = (
        packs.catalog.uses,
        packs.blocks.sizes(),
        settings.RS3GW_INLINE_BODY_MAX_BYTES,
    )
    amounts, twins = uses.amounts(), [one.size_bytes for one in set(head.twins) for _ in one.names]
    lacking = {_object_of(sha256) for sha256, _ in islice(uses.wanted(), LACKING_NAMED_MAX)}
    facts = {
        "index_bytes": DATABASE_GROWTH * sum(text_bytes for _, text_bytes in sizes.values()),
        "small_body_bytes": amounts.small_bytes - sum(one for one in twins if one <= limit),
        "small_body_max_bytes": limit,
        "key_arns": packs.blocks.key_arns(),
        "lacking": sorted(lacking),
    }
    totals = Totals(
        rows=sum(count for count, _ in sizes.values()),
        bodies=amounts.bodies - len(twins),
        body_bytes=amounts.body_bytes - sum(twins),
        damaged=uses.wanted_amount()[0],
    )
    index = replace(head.index, version_count=sizes.get(VERSIONS, (0, 0))[0])
    return replace(head, manifest=head.manifest | facts, totals=totals, index=index)


def _object_of(sha256: str) -> str:
    """Return `bucket/key` of an object with this body, or else its hash."""
    row = database.fetch_one(_OBJECT, (sha256, sha256))
    return "/".join(row) if row else f"/{sha256}"
