"""Stores the identity of this region, and those that its mirrors' regions have reported."""

import secrets
from collections.abc import Iterable, Mapping
from dataclasses import replace

from django.conf import settings

from cluster import selectors as cluster
from replication.log import registers
from replication.log.bucket_state import SHARD_MASK
from replication.log.status.selectors import frontiers
from replication.log.writes.register_writes import (
    write_local_register,
    write_register,
)
from replication.log.writes.write_modes import wait_for_members
from replication.models import AppliedActor
from replication.regions.core.region_life import ALL, Identity
from rs3gw.common import cache, clock, hlc, identity
from rs3gw.storage import clock_shards
from rs3gw.storage.models import ObjectVersion

SCOPE = "region-identity"
AUTHOR = "mirror"
# Of a region that was paired before 807d75d1, until it is restored.
FIRST = Identity(id="first")


def own() -> str:
    """Return an ID that changes when this region is rebuilt or restored."""
    return load_own().id


def of(region: str) -> str:
    """Return the ID that a region has reported last; "" if it has reported none."""
    return load(region).id


def load_own() -> Identity:
    stored = load(settings.RS3GW_REGION)
    return stored if stored.id else FIRST


@cache.cached
def load(region: str) -> Identity:
    return IDENTITIES.read(region) or Identity()


def remember(region: str, reported: Identity, author: str = AUTHOR) -> None:
    if reported != load(region):
        wait_for_members(write_register(IDENTITIES, region, reported, author=author))


def create(author: str) -> None:
    """Give this region its identity, before it pairs for the first time."""
    if load_own() == FIRST:
        remember(settings.RS3GW_REGION, Identity(id=secrets.token_hex(8)), author)


def ask_for_lost_changes(kept: Mapping[str, int] | None = None) -> None:
    """Begin a new life, in which the changes of this region's earlier writers may come back.

    Args:
        kept: For writers that have written again since the loss, their last change before it.
    """
    new = _next_identity(running_writers())
    remember(settings.RS3GW_REGION, replace(new, kept={**new.kept, **(kept or {})}))


def record_restore() -> None:
    """Do the same on a restored node, which takes no writes yet; `publish_local` replicates it."""
    value = _next_identity({identity.load().actor})
    write_local_register(IDENTITIES, settings.RS3GW_REGION, value, author=AUTHOR)


def publish_local() -> None:
    for local in _unpublished():
        write_register(IDENTITIES, local.name, local.value, author=AUTHOR)


def _next_identity(running: set[int]) -> Identity:
    applied, shards = own_frontiers(), range(clock_shards.shard_count())
    emptied = emptied_writers(applied, running)
    kept = {str(a): seq for a, seq in applied.items() if a & ~SHARD_MASK not in emptied}
    kept |= {str(writer | shard): ALL for writer in running for shard in shards}
    # The clocks of the lost nodes may have been ahead.
    until_ms = clock.now_ms() + int(settings.RS3GW_CLOCK_SKEW_MAX_SECONDS * 1000)
    return Identity(
        id=secrets.token_hex(8),
        lost_before_hlc=hlc.pack(until_ms),
        kept=kept,
        emptied=tuple(sorted(emptied)),
    )


def running_writers() -> set[int]:
    return {identity.load().actor, *(node.actor for node in cluster.routable() if not node.is_self)}


def kept_changes() -> dict[str, int]:
    """Return the last change that this region has of each of its writers."""
    return dict(_next_identity(running_writers()).kept)


def emptied_writers(actors: Iterable[int], current: set[int]) -> set[int]:
    """Return the former writers of which this node has no version, or had none at a restore."""
    return {*load_own().emptied} | {
        writer
        for writer in {actor & ~SHARD_MASK for actor in actors} - current
        if not ObjectVersion.objects.filter(actor__range=(writer, writer | SHARD_MASK)).exists()
    }


def own_frontiers() -> dict[int, int]:
    """Return the last applied change of each writer of this region."""
    remote = set(AppliedActor.objects.filter(is_remote=True).values_list("actor", flat=True))
    return {actor: seq for actor, seq in frontiers().items() if actor not in remote}


IDENTITIES = registers.Kind(SCOPE, Identity, apply=registers.invalidate_cache)
_unpublished = IDENTITIES.prepared(actor=0)
