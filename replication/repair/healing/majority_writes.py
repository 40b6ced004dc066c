"""Works out since when the region (the cluster) provably has not lost any acknowledged write.

`outdated_files` needs this to delete files safely. After a node has lost its index (its database of
objects), its disks have files that no object refers to. Such a file may be deleted only if it
cannot be the last trace of a write that a client was told had succeeded.

The proof has three steps:

1. Suppose that, when the file was written, every write had to reach a majority of the members
   (the nodes of the region) before it was acknowledged.
2. Each member keeps a record, its `Testimony`: since when, without a break, it has had its index
   and has seen that all writes wait for a majority. A member with such a record is a *witness*.
3. If the members that are not witnesses are too few to form a majority, then every acknowledged
   write has reached a witness, which still knows the object. A file whose object nobody knows is
   then from a write that was never acknowledged, or from a deleted object.

Whether writes wait for a majority depends on the *write mode*, a setting of each node that a bucket
can override. A member that is cut off can get another write mode without anybody else seeing that.
So a witness does not vouch for a time in which any member was absent (a `Gap`), nor for the time
before its own start.

`observe` keeps this member's record up to date, and `ask_witnesses` combines the records of all
members. The record is a file that contains the node's writer ID (`actor`). A restored or copied
index gets another writer ID, so the record does not count for it.
"""

import json
import math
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
from rs3gw.common import clock, hlc, identity, json_codec, unchanged_files
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.private_file import write_durably
from rs3gw.common.releases import Level
from rs3gw.common.slots import Slot
from rs3gw.storage import selectors

FILE_NAME = "majority-writes.json"
# For how many milliseconds after a change a witness does not vouch yet. The members' clocks may
# differ, and writes from before the change may still be under way.
MARGIN_MS = 60_000
# Returns whether the paired region with this name is a standby of this region, and so sends it no
# objects. A `Slot` is a callback, which `rs3gw.wiring` connects to its implementation.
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
    """The time for which it is known that all writes have waited for a majority.

    Attributes:
        since_ms: When that time began, in Unix milliseconds; None if there is no such time.
        gaps: The later times that are excepted, because a member was absent.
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

    Call this regularly. The file is written only when the record changes.
    """
    if not cluster.registered_peers():
        # A node without other members keeps no record.
        _path().unlink(missing_ok=True)
        return
    # None means that there is no valid record. An empty `Testimony()` is a record too, and is true
    # in a condition. It says that this member vouches for no time.
    record = _load()
    if not _all_writes_wait():
        updated = Testimony()
    elif record and record.since_ms is not None:
        updated = _with_updated_gaps(record)
    elif cluster.self_info().has_all_writes:
        # This member becomes a witness now. An empty record shows that the node has restarted or
        # that some writes did not wait until just now, so the margin applies.
        margin_ms = MARGIN_MS if record else 0
        updated = _with_updated_gaps(Testimony(since_ms=clock.now_ms() + margin_ms))
    else:
        # This member still lacks writes from before it joined, so it cannot be a witness yet.
        return
    if updated != record:
        _store(updated)


def begin_anew() -> None:
    """Clear this member's record when it starts, because it has seen nothing while it was down."""
    record = _load()
    if record and record.since_ms is not None:
        _store(Testimony())


def _with_updated_gaps(record: Testimony) -> Testimony:
    """Return the record with a gap opened if a member is absent now, or closed if all are back."""
    gaps = record.gaps
    is_anybody_absent = bool(cluster.absent_peers())
    has_open_gap = bool(gaps) and gaps[-1].until_ms is None
    if has_open_gap == is_anybody_absent:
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
    """Ask the members for their records, and return the time in which no write can be lost.

    The result is an empty `Testimony` if the witnesses are too few, or if a member runs a release
    below 0.6.0. It is None if a reachable member has failed to answer; the caller should try again.
    """
    if cluster.nodes_below(Level.V0_6_0):
        return Testimony()
    endpoint = MAJORITY_WRITES.parsed_by(partial(json_codec.decode, Testimony))
    replies = call_many(body_requests.reachable_peers(), endpoint, None)
    if replies.errors:
        return None
    snapshot = cluster.snapshot()
    # The registered members are those that are active, leaving, restarting or failed.
    registered_ids = {node.node_id for node in snapshot.registered}
    records = [_own_testimony()]
    records += [record for node_id, record in replies.answers.items() if node_id in registered_ids]
    witnessed_ms = [record.since_ms for record in records if record.since_ms is not None]
    # `is_counted` says whether a node is included when the size of a majority is computed. That
    # also holds for a former member that is filling a new disk. The larger count is the safe one.
    counted_nodes = sum(node.is_counted for node in snapshot.members)
    member_count = max(counted_nodes, len(registered_ids))
    since_ms = witnessed_since_ms(witnessed_ms, member_count)
    if since_ms == math.inf:
        return Testimony()
    # A member that was removed may have taken the last record of a write with it. So nothing is
    # proven for the time before the latest removal.
    removed_ms = max((removal.at_ms + MARGIN_MS for removal in snapshot.removals), default=0)
    gaps = tuple(gap for record in records for gap in record.gaps)
    return Testimony(max(removed_ms, int(since_ms)), gaps)


def witnessed_since_ms(times_ms: Collection[int], member_count: int) -> float:
    """Return since when every possible majority has included a witness; infinity if it has not.

    Args:
        times_ms: For each witness, since when it has been a witness.
    """
    # With this many witnesses, the remaining members are one too few to form a majority.
    needed = member_count - majority(member_count) + 1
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
    can_vouch = cluster.has_vote() and _all_writes_wait()
    if not can_vouch:
        return Testimony()
    # A bucket may have had another write mode for a moment between two calls of `observe`. So vouch
    # only for the time after the last change of any bucket's mode. `BUCKET_SETTINGS` has the latest
    # write of each replicated bucket setting, and `hlc` is the timestamp of that write.
    changes = registers.BUCKET_SETTINGS.current(name=bucket_consistency.SETTING)
    changed_ms = (hlc.physical_ms(change.hlc) + MARGIN_MS for change in changes)
    return replace(record, since_ms=max([record.since_ms, *changed_ms]))


def _all_writes_wait() -> bool:
    """Return whether every write in the region waits until a majority of members has it."""
    # Each member announces its region-wide settings in one label of its metadata.
    labels = (node.metadata.get(LABEL_SETTINGS, "") for node in cluster.registered_peers())
    modes = {from_label(label).get("RS3GW_REPLICATION_MODE") for label in labels}
    modes.add(settings.RS3GW_REPLICATION_MODE)
    return (
        modes <= {ReplicationMode.QUORUM, ReplicationMode.SYNCHRONOUS}
        and not _some_writes_skip_majority()
    )


@cached_while_quiet
def _some_writes_skip_majority() -> bool:
    """Return whether some writes skip the majority, although the region's mode asks for it.

    One node alone acknowledges these writes:

    - the changes that come from a paired region, which is another rs3gw cluster that this region
      replicates with;
    - the writes to a bucket that is asynchronous, or that may fall back to a weaker mode.

    The decorator caches the result until the database changes.
    """
    paired = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).values_list("name", flat=True)
    may_receive_changes = any(not is_own_standby(region_name) for region_name in paired)
    if may_receive_changes:
        return True
    overrides = registers.BUCKET_SETTINGS.current(name=bucket_consistency.SETTING, is_deleted=False)
    for setting in overrides:
        # `part` is the incarnation of the setting's bucket: an ID that, unlike the bucket's name,
        # is not used again after the bucket was deleted.
        if bucket := selectors.find_incarnation(setting.part):
            modes = bucket_consistency.consistency_of(bucket)
            if modes.write == ReplicationMode.ASYNCHRONOUS or modes.degrade_after_seconds:
                return True
    return False


def _load() -> Testimony | None:
    """Return the stored record; None if it is missing, damaged, or from another writer ID."""
    with suppress(OSError, ValueError, TypeError, KeyError):
        record = json.loads(unchanged_files.read_bytes(_path()))
        if record.pop("actor") == identity.load().actor:
            return json_codec.decode(Testimony, record)
    return None


def _store(record: Testimony) -> None:
    """Write the record durably. If that fails, delete the former record."""
    text = json.dumps({"actor": identity.load().actor, **asdict(record)})
    try:
        write_durably(_path(), text, mode=0o644)
    except OSError:
        # On a full disk, no record is better than an outdated one.
        _path().unlink(missing_ok=True)


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME
