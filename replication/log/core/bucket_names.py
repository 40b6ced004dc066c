"""Decides which bucket has a name if several nodes create and delete it.

A name may have several generations, each from a creation to a deletion and with its own id, the
incarnation. Nodes only learn more about a generation: its creation, and what its deletes had seen.
All else is computed from the generations of a name and their objects, so nodes that know the same
serve the same buckets.

- The generations of one name and owner are one bucket with one content, a family. New events name
  its home: the smallest incarnation that was not deleted.
- A delete removes what it had seen and nothing else. If all generations were deleted but an object
  is left, the bucket stays in state `delete_conflict` until a person decides.
- If two owners have the name at the same time, the earlier creation keeps it and the other bucket
  is renamed. "At the same time" means that neither creation follows the other's deletion.
- A copy from another region never takes the name from a bucket of this region. It has the name
  while no other bucket has it.
"""

import math
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from rs3gw.common.vector_clock import VectorClock
from rs3gw.storage.core.bucket_name_rules import INTERNAL_BUCKET
from rs3gw.storage.core.siblings import Stamp

CONFLICT_SUFFIX_CHARS = 6


class FamilyState(StrEnum):
    LIVE = "live"
    DELETED = "deleted"
    DELETE_CONFLICT = "delete_conflict"
    RENAMED = "renamed"
    INTERNAL = "internal"


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketGeneration:
    """One generation of a bucket name.

    Attributes:
        incarnation: A UUID that identifies this generation on all nodes.
        name: The name under which it was created.
        owner: Who created it; "" while only its delete has arrived.
        created: Stamp of the creation; None while only its delete has arrived.
        deleted_hlc: Time of the latest delete; 0 if there was none.
        delete_seen: Everything that its deletes had seen.
        is_copy: Whether it was created in another region.
    """

    incarnation: str
    name: str
    owner: str = ""
    created: Stamp | None = None
    deleted_hlc: int = 0
    delete_seen: VectorClock = field(default_factory=VectorClock)
    is_copy: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class BucketFamily:
    """All generations of one name and owner, which are one bucket.

    Attributes:
        name: The name that clients use; another one if the bucket lost its own.
        home: The incarnation that has the content and that new events name.
        seen: Everything that its deletes had seen and that is hidden.
    """

    name: str
    owner: str
    home: str
    incarnations: tuple[str, ...]
    standing: FamilyState
    seen: VectorClock


def bucket_delete_context(
    contents: Iterable[VectorClock], frontiers: Mapping[int, int]
) -> VectorClock | None:
    """Return the causal context for deleting a bucket that is empty here.

    The result covers everything up to a number of each writer. If an event below that number is
    still on its way, the delete would remove it unseen, so there is no result then.

    Args:
        contents: Context and dot of each value in the bucket, including tombstones.
        frontiers: The number up to which this node has applied each writer of its region. Writers
            that are missing here are not checked.
    """
    seen = VectorClock()
    for history in contents:
        seen = seen.merge(history)
    is_complete = all(frontiers.get(actor, seq) >= seq for actor, seq in seen.items())
    return seen if is_complete else None


def group_into_families(
    generations: Iterable[BucketGeneration], showing: Collection[tuple[str, str]]
) -> list[BucketFamily]:
    """Return the buckets of these generations, including deleted ones, ascending by name and owner.

    Args:
        generations: All of some names. One without a creation belongs to no bucket yet.
        showing: Name and owner of the buckets in which readers would see an object.
    """
    members: dict[tuple[str, str], list[BucketGeneration]] = {}
    for generation in generations:
        if generation.created is not None:
            members.setdefault((generation.name, generation.owner), []).append(generation)
    holders = {
        key: _generations_using_name(family, is_showing=key in showing)
        for key, family in members.items()
    }
    current_holders = {
        generation.incarnation for family in holders.values() for generation in family
    }
    first: set[str] = set()
    for name in {name for name, _ in members}:
        rivals = [
            generation for key, family in members.items() if key[0] == name for generation in family
        ]
        first |= _uncontested_generations(rivals, current_holders)
    return [_build_family(key, members[key], holders[key], first) for key in sorted(members)]


def _generations_using_name(
    generations: Sequence[BucketGeneration], *, is_showing: bool
) -> list[BucketGeneration]:
    """Return the undeleted generations, or else the last one if an object is left."""
    alive = [generation for generation in generations if not generation.deleted_hlc]
    if alive or not is_showing:
        return alive
    return [max(generations, key=_deletion_order)]


def _uncontested_generations(
    rivals: Iterable[BucketGeneration], current_holders: Collection[str]
) -> set[str]:
    """Return the generations that were alone with the name when they were created."""
    kept: list[BucketGeneration] = []
    for generation in sorted(rivals, key=lambda one: (one.is_copy, _creation_order(one))):
        # A copy arrives long after its creation, so only today's buckets stand in its way.
        created_hlc = math.inf if generation.is_copy else _creation_order(generation)[0]
        is_free = all(
            other.owner == generation.owner
            or (other.incarnation not in current_holders and other.deleted_hlc < created_hlc)
            for other in kept
        )
        if is_free:
            kept.append(generation)
    return {generation.incarnation for generation in kept}


def _build_family(
    key: tuple[str, str],
    generations: Sequence[BucketGeneration],
    holders: Sequence[BucketGeneration],
    first: Collection[str],
) -> BucketFamily:
    name, owner = key
    home = min(
        holders or [max(generations, key=_deletion_order)],
        key=lambda generation: generation.incarnation,
    )
    seen = VectorClock()
    for generation in generations:
        seen = seen.merge(generation.delete_seen)
    standing = FamilyState.DELETED
    if holders and not any(generation.incarnation in first for generation in holders):
        standing = FamilyState.RENAMED
        name = conflict_name(name, home.incarnation)
    elif holders and name == INTERNAL_BUCKET:
        standing = FamilyState.INTERNAL
    elif holders:
        is_alive = not holders[0].deleted_hlc
        standing = FamilyState.LIVE if is_alive else FamilyState.DELETE_CONFLICT
    return BucketFamily(
        name=name,
        owner=owner,
        home=home.incarnation,
        incarnations=tuple(sorted(generation.incarnation for generation in generations)),
        standing=standing,
        seen=seen,
    )


def _creation_order(generation: BucketGeneration) -> tuple[int, int, int]:
    assert generation.created is not None
    return generation.created.order_key()


def _deletion_order(generation: BucketGeneration) -> tuple[int, str]:
    return (generation.deleted_hlc, generation.incarnation)


def conflict_name_range(name: str) -> tuple[str, str]:
    """Return the bounds of all conflict names of a name; an index can search between them."""
    start = conflict_name(name, "")
    return start, f"{start}~"


def conflict_name(name: str, incarnation: str) -> str:
    """Return the name of a bucket that lost its own to an earlier creation by another owner."""
    return f"{name}--conflict-{incarnation.replace('-', '')[-CONFLICT_SUFFIX_CHARS:]}"
