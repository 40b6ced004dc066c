"""Counts the objects that have some bodies: objects share equal bodies, and may have many parts.

Each version is an object here, and so is each open upload.
"""

import math
from collections.abc import Mapping
from itertools import islice
from typing import NamedTuple

from rs3gw.bodies.body_queue import batches
from rs3gw.bodies.core.copy_tally import Groups, Tally, total_of
from rs3gw.bodies.group_bodies import Selection
from rs3gw.common import database
from rs3gw.common.commit_detection import cached_while_quiet

EXACT_BODIES_MAX = 2000
SAMPLE_BODIES = 1000
ROWS_MAX = 20_000

# Each body, the row of an object (negative for an upload), and that object's size if it is known.
# SQLite uses the partial index on sha256 only if a query repeats its condition word for word.
_OWNERS = (
    "WITH wanted AS (SELECT column1 FROM {keys} names) "
    "SELECT sha256, id, 0 FROM storage_objectversion "
    "WHERE sha256 IN (SELECT column1 FROM wanted) AND NOT (sha256 = '') "
    "UNION ALL SELECT sha256, version_id, "
    "(SELECT v.size_bytes FROM storage_objectversion v WHERE v.id = r.version_id) "
    "FROM storage_partreference r WHERE sha256 IN (SELECT column1 FROM wanted) "
    "UNION ALL SELECT sha256, -upload_id, NULL FROM storage_uploadpart p "
    "WHERE sha256 IN (SELECT column1 FROM wanted) AND EXISTS "
    "(SELECT 1 FROM storage_multipartupload u WHERE u.id = p.upload_id AND ended_with IS NULL) "
    "LIMIT %s"
)
_BY_HASH = (
    "SELECT sha256, size_bytes, nodes, is_needed FROM replication_regionbody "
    "ORDER BY sha256 LIMIT %s"
)


class ObjectCount(NamedTuple):
    objects: int = 0
    is_exact: bool = True


def below(tally: Tally, copies: int) -> ObjectCount:
    """Count the objects of which some body has fewer copies than this."""
    known, perhaps = _in_groups(tally, tally.below(copies)), tally.perhaps_below(copies).bodies
    return ObjectCount(known.objects + perhaps, known.is_exact and not perhaps)


def _in_groups(tally: Tally, groups: Groups) -> ObjectCount:
    if not (bodies := total_of(groups.values()).bodies):
        return ObjectCount()
    selection = Selection.of(tally, groups)
    if bodies > EXACT_BODIES_MAX:
        return _estimate(selection, bodies, bodies / total_of(tally.groups.values()).bodies)
    chosen = frozenset(name for name, nodes in tally.asked.items() if nodes in groups)
    return _count(selection, frozenset(tally.asked), chosen)


@cached_while_quiet
def _count(selection: Selection, without: frozenset[str], more: frozenset[str]) -> ObjectCount:
    names = {body.sha256 for body in islice(selection.bodies(), ROWS_MAX)} - without | more
    pages = [database.fetch_for_each(_OWNERS, some, (ROWS_MAX,)) for some in batches(sorted(names))]
    owners = {row[1] for page in pages for row in page}
    return ObjectCount(len(owners), all(len(page) < ROWS_MAX for page in pages))


@cached_while_quiet
def _estimate(selection: Selection, bodies: int, share: float) -> ObjectCount:
    """Estimate from a sample of the selected `bodies`, which are this `share` of all."""
    sizes, owners, objects = _sample(selection, share), set(), 0.0
    for some in batches(list(sizes)):
        for name, owner, object_bytes in database.fetch_for_each(_OWNERS, some, (ROWS_MAX,)):
            owners.add(owner)
            if object_bytes is not None:
                parts = max(1.0, object_bytes / max(1, sizes[name]))
                # One object, divided by how many of its parts are likely to be selected.
                objects += (1 - (1 - share) ** parts) / (parts * share)
    estimate = round(objects * bodies / len(sizes)) if owners else bodies
    return ObjectCount(max(len(owners), estimate), is_exact=False)


def _sample(selection: Selection, share: float) -> Mapping[str, int]:
    """The first hashes are a fair sample. Of rare bodies, the oldest must do."""
    groups = {nodes for _, nodes, _ in selection.groups}
    if (rows_needed := math.ceil(SAMPLE_BODIES / share)) > ROWS_MAX:
        return {one.sha256: one.size_bytes for one in islice(selection.bodies(), SAMPLE_BODIES)}
    rows = database.fetch_all(_BY_HASH, (rows_needed,))
    return {name: size for name, size, nodes, is_needed in rows if is_needed and nodes in groups}
