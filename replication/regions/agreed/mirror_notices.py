"""Stores what keeps a mirror from being complete, so that every node can show it."""

from dataclasses import dataclass
from enum import StrEnum

from replication.log import registers
from replication.log.writes.register_writes import (
    write_local_register,
    write_register,
)
from replication.log.writes.write_modes import wait_for_members
from replication.regions.agreed import mirror_terms, rollback_records
from rs3gw.common import cache

SCOPE = "mirror-notice"
AUTHOR = "mirror"


class Kind(StrEnum):
    # This region lacks changes, or the other one does.
    BEHIND_HERE = "behind-here"
    BEHIND_THERE = "behind-there"
    # Accounts or people still differ after they were sent again.
    DIFFERENT = "different"
    # The other region has no record of the mirror.
    UNKNOWN_THERE = "unknown-there"
    # This region was restored from a backup that has earlier terms.
    OLDER_TERMS = "older-terms"
    # This region has paired again, which ends the mirror, but it may still have writes to send.
    PAIRED_AGAIN = "paired-again"


@dataclass(frozen=True, slots=True, kw_only=True)
class Notice:
    """A problem of the mirror with one region.

    Attributes:
        since_ms: When the region that is behind noticed it; this identifies the catch-up.
        is_restored: Whether it is behind because it has lost data, and not by its own deletes.
        has_rejoined: Whether it asked by joining the mirror, and not by confirming a restore.
        has_gone_back: Whether it asked by itself, because it has found that its data is old.
        is_started: Whether this region has started its job that compares the two.
        is_sent: Whether it has been sent everything that can be sent.
        is_compared: Whether all that is still to be sent is refused, or waits for a paused rule.
        has_paused_rules: Whether the running comparison may have skipped a paused rule.
        count: Settings that differ, or lost changes that the other region could only count. Those
            were stored up to 807d75d1.
        buckets: The first few of the buckets that have such changes.
    """

    since_ms: int = 0
    is_restored: bool = False
    has_rejoined: bool = False
    has_gone_back: bool = False
    is_started: bool = False
    is_sent: bool = False
    is_compared: bool = False
    has_paused_rules: bool = False
    count: int = 0
    buckets: tuple[str, ...] = ()

    @property
    def is_open(self) -> bool:
        return not self.is_sent or self.count > 0

    @property
    def cause(self) -> str:
        if self.has_gone_back:
            return "has gone back in time"
        if self.has_rejoined:
            return "has joined the mirror again"
        return "was restored from a backup" if self.is_restored else "had deleted objects"


def _register_name(mirror: mirror_terms.Mirror, kind: Kind) -> str:
    return f"{mirror.region}/{mirror.mirror_id}/{kind}"


def read(mirror: mirror_terms.Mirror, kind: Kind) -> Notice | None:
    return _read_all("").get(_register_name(mirror, kind))


@cache.cached
def _read_all(_: str) -> dict[str, Notice]:
    return NOTICES.read_all()


def save(mirror: mirror_terms.Mirror, kind: Kind, notice: Notice | None) -> None:
    """Store or remove a notice if it has changed."""
    if notice != read(mirror, kind):
        name = _register_name(mirror, kind)
        wait_for_members(write_register(NOTICES, name, notice, author=AUTHOR))


def save_locally(mirror: mirror_terms.Mirror, kind: Kind, notice: Notice) -> None:
    """Store a notice on a node that may take no writes yet; `publish_local` replicates it."""
    write_local_register(NOTICES, _register_name(mirror, kind), notice, author=AUTHOR)


def publish_local() -> None:
    for local in _unpublished():
        write_register(NOTICES, local.name, local.value, author=AUTHOR)


def open_notices() -> list[tuple[str, Kind, Notice]]:
    """Return the notices of the active mirrors, each with the other region."""
    return [
        (mirror.region, kind, notice)
        for mirror in mirror_terms.active_mirrors()
        for kind in Kind
        if (notice := read(mirror, kind)) and notice.is_open
    ]


def catch_up_problem(region: str) -> str:
    """Return why the copies here or in a region may be incomplete; "" if they are not."""
    if rollback_records.is_open(region):
        return "This region has gone back in time. What it lacks is being sent again."
    for other, kind, notice in open_notices():
        if other == region and kind in (Kind.BEHIND_HERE, Kind.BEHIND_THERE) and not notice.is_sent:
            behind = region if kind is Kind.BEHIND_THERE else "This region"
            return f"{behind} {notice.cause}. What it lacks is being sent again."
    return ""


NOTICES = registers.Kind(SCOPE, Notice, apply=registers.invalidate_cache)
_unpublished = NOTICES.prepared(actor=0)
