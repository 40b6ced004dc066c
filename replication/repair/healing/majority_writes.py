"""Works out the period in which the region (the cluster) provably lost no acknowledged write.

A node that takes over a used disk, or has lost its index (its database of objects), finds files
that no object refers to. Most are garbage, but such a file could be the last trace of a write that
a client was told had succeeded. So `outdated_files` calls `ask_witnesses`, and lets the file be
deleted if the result `covers` the time at which the file was written.

The proof has three steps:

1. Suppose that, when the file was written, every write had to reach a majority of the members
   (the nodes of the region) before it was acknowledged.
2. Each member keeps a record, its `Testimony`: since when, without a break, it has had its index
   and has seen that all writes wait for a majority. A member with such a time is a *witness*.
3. If the members that are not witnesses are too few to form a majority, then every acknowledged
   write has reached a witness, which still knows the object. A file whose object nobody knows is
   then from a write that was never acknowledged, or from a deleted object.

For example, with five members a write reaches at least three. Any three witnesses include one of
those, so three witnesses are enough.

Whether writes wait for a majority depends on the *write mode*, a setting of each node that a bucket
can override. A member that is *absent* (down, unreachable or not serving) could change its mode
unnoticed. So a witness does not vouch for a time in which any member was absent (a `Gap`).

Each member has its record in a JSON file in its data directory. `begin_anew` ends the recorded
period when the node starts, and a background task calls `observe` to keep the record up to date.
"""

import json
import math
import os
from collections.abc import Collection
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.config import ReplicationMode
from cluster.core.node import LABEL_SETTINGS
from cluster.core.region_wide_settings import from_label
from cluster.core.voting_sets import majority
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, call_many, json_of
from replication.log import registers
from replication.log.writes import bucket_consistency
from replication.models import RegionKind, ReplicationRegion
from rs3gw.bodies import body_requests
from rs3gw.common import clock, hlc, identity, json_codec, path_checks, unchanged_files
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.private_file import write_durably
from rs3gw.common.slots import Slot
from rs3gw.storage import selectors

FILE_NAME = "majority-writes.json"
# For how many milliseconds a witness does not vouch after a restart, a change of a write mode or
# the removal of a member. Clocks may differ, and earlier writes may still be under way.
MARGIN_MS = 60_000
# Takes the name of another region, and returns whether that region is a read-only replica (standby)
# of this region, and so sends no objects here. A `Slot` is a callback, which `rs3gw.wiring` sets.
is_own_standby: Slot[[str], bool] = Slot()
# How many gaps a record keeps. When a further gap opens, the oldest gap is dropped, and the witness
# vouches only for the time after that gap.
GAPS_MAX = 50


@dataclass(frozen=True, slots=True)
class Gap:
    """A time in which some member was absent, in Unix milliseconds. An open gap has no end yet."""

    since_ms: int
    until_ms: int | None = None

    def covers(self, at_ms: int) -> bool:
        """Return whether a time lies within this gap."""
        return self.since_ms <= at_ms and (self.until_ms is None or at_ms <= self.until_ms)


@dataclass(frozen=True, slots=True)
class Testimony:
    """A period, up to now, in which all writes are known to have waited for a majority.

    This is the record of one member, and also the combined result of `ask_witnesses`. An empty
    `Testimony()` covers no time at all.

    Attributes:
        since_ms: When the period began, in Unix milliseconds; None if there is no such period.
        gaps: The parts of the period that do not count, because a member was absent.
    """

    since_ms: int | None = None
    gaps: tuple[Gap, ...] = ()

    def covers(self, at_ms: int) -> bool:
        """Return whether a write at this time is known to have waited for a majority."""
        is_after = self.since_ms is not None and at_ms > self.since_ms
        return is_after and not any(gap.covers(at_ms) for gap in self.gaps)


#: Answers `since_ms`: since when this member has run with its index, and all writes of its region
#: have waited for a majority. It is null if they do not. `gaps` has the times in which a member was
#: absent.
MAJORITY_WRITES = Endpoint(
    "GET",
    "/_cluster/majority-writes",
    request=EMPTY,
    answer=json_of(dict[str, Any]),
    timeout_seconds=10.0,
)


def observe() -> None:
    """Update this member's record from the present write modes and the absent members.

    Call this regularly. The first case that applies decides:

    - Some writes do not wait for a majority: the period ends, and the record becomes empty.
    - A period is running: it goes on, and a gap opens or closes if necessary.
    - This member has caught up on the writes from before it joined: a new period begins.
    - This member is still catching up: nothing is recorded, because it cannot be a witness yet.
    """
    if not cluster.registered_peers():
        # A node without other members keeps no record.
        _record_path().unlink(missing_ok=True)
        return
    record = _load()
    if not _all_writes_need_majority():
        updated = Testimony()
    elif record and record.since_ms is not None:
        updated = _with_updated_gaps(record)
    elif cluster.self_info().has_all_writes:
        # A member's very first period begins at once. Any existing file, even an invalid one, shows
        # that a previous period was interrupted. The new period then begins after the margin.
        margin_ms = MARGIN_MS if path_checks.may_exist(_record_path()) else 0
        updated = _with_updated_gaps(Testimony(since_ms=clock.now_ms() + margin_ms))
    else:
        return
    if updated != record:
        _store(updated)


def begin_anew() -> None:
    """Clear the record when this member starts, because it cannot vouch for its downtime."""
    record = _load()
    if record and record.since_ms is not None:
        _store(Testimony())


def _with_updated_gaps(record: Testimony) -> Testimony:
    """Return the record with a gap opened if a member is absent now, or closed if all are back."""
    gaps = record.gaps
    is_anybody_absent = bool(cluster.absent_peers())
    has_open_gap = bool(gaps) and gaps[-1].until_ms is None
    if has_open_gap == is_anybody_absent:
        # The record is up to date: a gap is open exactly while a member is absent.
        return record
    if has_open_gap:
        *closed_gaps, open_gap = gaps
        return replace(record, gaps=(*closed_gaps, replace(open_gap, until_ms=clock.now_ms())))
    if len(gaps) >= GAPS_MAX:
        # Forget the oldest gap, and vouch only for the time after it.
        oldest_gap, *later_gaps = gaps
        since_ms = max(record.since_ms or 0, oldest_gap.until_ms or 0)
        record = Testimony(since_ms, tuple(later_gaps))
    return replace(record, gaps=(*record.gaps, Gap(clock.now_ms())))


def ask_witnesses() -> Testimony | None:
    """Ask the members for their records, and return the period in which no write was lost.

    An absent member is not asked, and counts as no witness. For a time outside the returned period
    nothing is proven, which does not mean that a write was lost.

    Returns:
        The proven period, which may be empty. None if a member was asked and has failed to answer;
        the caller should then try again.
    """
    # Collect the records of the members, including this one.
    endpoint = MAJORITY_WRITES.parsed_by(partial(json_codec.decode, Testimony))
    replies = call_many(body_requests.reachable_peers(), endpoint, None)
    if replies.errors:
        return None
    snapshot = cluster.snapshot()
    # `registered` lists the current members, whether they are up or down.
    registered_ids = {node.node_id for node in snapshot.registered}
    records = [_own_testimony()]
    records += [record for node_id, record in replies.answers.items() if node_id in registered_ids]

    # Find since when there have been enough witnesses.
    witness_starts_ms = [record.since_ms for record in records if record.since_ms is not None]
    # `is_counted` marks the nodes over which a majority is computed. They include a member whose
    # disk was replaced and is not refilled yet. The larger total never calls for fewer witnesses.
    counted_nodes = sum(node.is_counted for node in snapshot.members)
    member_count = max(counted_nodes, len(registered_ids))
    since_ms = witnessed_since_ms(witness_starts_ms, member_count)
    if since_ms == math.inf:
        # The witnesses are too few.
        return Testimony()

    # A member that was removed may have been the last node that knew of a write. So nothing is
    # proven for the time before the latest removal.
    after_removals_ms = max((removal.at_ms + MARGIN_MS for removal in snapshot.removals), default=0)
    # A gap in any one member's record is left out of the proven period.
    gaps = tuple(gap for record in records for gap in record.gaps)
    return Testimony(max(after_removals_ms, int(since_ms)), gaps)


def witnessed_since_ms(times_ms: Collection[int], member_count: int) -> float:
    """Return the time since which there have been enough witnesses; infinity if they are too few.

    The witnesses are enough if every possible majority of the members includes one of them.

    Args:
        times_ms: For each witness, since when it has been a witness, in Unix milliseconds.
        member_count: The number of all members, witnesses or not.
    """
    # With this many witnesses, the remaining members are one too few to form a majority.
    needed = member_count - majority(member_count) + 1
    # There have been enough witnesses since the `needed`-th of them began.
    return sorted(times_ms)[needed - 1] if len(times_ms) >= needed else math.inf


@serve(MAJORITY_WRITES)
def handle_majority_query(_: Caller, __: None) -> dict[str, Any]:
    """Answer another member's request for this member's record."""
    return asdict(_own_testimony())


def _own_testimony() -> Testimony:
    """Return what this member can vouch for now, which may be less than its stored record says."""
    record = _load()
    if record is None or record.since_ms is None:
        return Testimony()
    # A node has a vote if its confirmation of a write counts towards a majority.
    can_vouch = cluster.has_vote() and _all_writes_need_majority()
    if not can_vouch:
        return Testimony()
    # `observe` can miss a write mode that a bucket had only for a moment. So vouch only for the
    # time after the last change of any bucket's write mode.
    mode_changes = registers.BUCKET_SETTINGS.current(name=bucket_consistency.SETTING)
    # `change.hlc` is the time of the change on a hybrid logical clock.
    after_changes_ms = (hlc.physical_ms(change.hlc) + MARGIN_MS for change in mode_changes)
    return replace(record, since_ms=max([record.since_ms, *after_changes_ms]))


def _all_writes_need_majority() -> bool:
    """Return whether every write in the region waits until a majority of members has it."""
    # Each member tells the others its settings, packed into one string (a label) in its metadata.
    # A member whose mode is unknown adds None to `modes`, and so makes the result False.
    labels = (node.metadata.get(LABEL_SETTINGS, "") for node in cluster.registered_peers())
    modes = {from_label(label).get("RS3GW_REPLICATION_MODE") for label in labels}
    modes.add(settings.RS3GW_REPLICATION_MODE)
    return (
        modes <= {ReplicationMode.QUORUM, ReplicationMode.SYNCHRONOUS}
        and not _are_some_writes_exempt()
    )


@cached_while_quiet
def _are_some_writes_exempt() -> bool:
    """Return whether some writes are exempt from the nodes' write mode, and need no majority.

    Whatever the write mode of the nodes is, one node alone acknowledges these writes:

    - the changes that come from a paired region, which is another rs3gw cluster that this region
      replicates with;
    - the writes to a bucket that is asynchronous, or that becomes asynchronous when a member has
      been down for `degrade_after_seconds`.

    The decorator caches the result until the database changes.
    """
    paired = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).values_list("name", flat=True)
    may_receive_changes = any(not is_own_standby(region_name) for region_name in paired)
    if may_receive_changes:
        return True
    overrides = registers.BUCKET_SETTINGS.current(name=bucket_consistency.SETTING, is_deleted=False)
    for setting in overrides:
        # `setting.part` is the bucket's unique ID (its incarnation). The lookup finds nothing if
        # that bucket was deleted, even if a new bucket has the same name.
        if bucket := selectors.find_incarnation(setting.part):
            modes = bucket_consistency.consistency_of(bucket)
            if modes.write == ReplicationMode.ASYNCHRONOUS or modes.degrade_after_seconds:
                return True
    return False


def _load() -> Testimony | None:
    """Return the stored record; None if it is missing, damaged, or was made with another index.

    The file contains the node's writer ID (`actor`). A node gets another ID when its index is
    restored or copied. It has then not had its index without a break, so the record does not count.
    """
    with suppress(OSError, ValueError, TypeError, KeyError):
        record = json.loads(unchanged_files.read_bytes(_record_path()))
        if record.pop("actor") == identity.load().actor:
            return json_codec.decode(Testimony, record)
    return None


def _store(record: Testimony) -> None:
    """Write the record durably, or, if the write fails, erase the former record."""
    text = json.dumps({"actor": identity.load().actor, **asdict(record)})
    try:
        write_durably(_record_path(), text, mode=0o644)
    except OSError:
        # On a full disk, no record is better than an outdated one. The empty file needs no space,
        # and tells `observe` that this member's period was interrupted.
        with suppress(FileNotFoundError):
            os.truncate(_record_path(), 0)


def _record_path() -> Path:
    """Return the path of the file with this member's record."""
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME
