"""Counts the current objects in neighbouring folders."""

from dataclasses import dataclass, replace
from itertools import groupby

from rs3gw.common import clock
from rs3gw.s3 import member_access
from rs3gw.s3.finding.core.space_tally import SpaceUsed
from rs3gw.s3.finding.index_batches import Span, key_after, version_batches
from rs3gw.storage.core.key_order import common_prefix, successor
from rs3gw.storage.models import Bucket

FOLDERS_PER_STEP = 1000


@dataclass(frozen=True, slots=True)
class Remainder:
    """What is left to count, and the sums so far of the folder that `start` is in."""

    start: str
    last_folder: str
    object_count: int = 0
    size_bytes: int = 0


def count_folders(
    bucket: Bucket, prefix: str, left: Remainder, *, seconds: float
) -> tuple[list[SpaceUsed], Remainder | None]:
    """Count for a while; return the folders that are finished, and what is left."""
    is_visible = member_access.current_actor().listing_filter(bucket, prefix)
    deadline = clock.monotonic() + seconds
    span = Span.under(bucket, prefix).starting_at(left.start)
    if left.last_folder.startswith(prefix):
        span = replace(span, end=successor(left.last_folder))

    def folder_of(key: str) -> str:
        return common_prefix(key, prefix, "/") or ""

    first, remainder = folder_of(left.start), None
    sums = {first: SpaceUsed(first, left.object_count, left.size_bytes)}
    for versions, has_more in version_batches(span, is_visible):
        for folder, inside in groupby(versions, lambda one: folder_of(one[0])):
            sums.setdefault(folder, SpaceUsed(folder)).add(inside)
        if has_more and (clock.monotonic() >= deadline or len(sums) > FOLDERS_PER_STEP):
            key = versions[-1][0]
            part = sums.pop(folder_of(key))
            remainder = Remainder(
                key_after(key), left.last_folder, part.object_count, part.size_bytes
            )
            break
    return [one for one in sums.values() if one.key], remainder
