"""Finds out since when the members provably have every write that their region has acknowledged.

Each member records since when, without a break, it has had its index and has seen that all writes
wait for a majority. Every majority has one of those witnesses if too few members are left to form
one. A file from that time which no index refers to is then from a write that was never
acknowledged, or from an object that is gone.

The record is a file with the writer id, so it does not count for a restored or copied index.
"""

import json
import math
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.config import ReplicationMode
from cluster.core.node import LABEL_SETTINGS
from cluster.core.region_wide_settings import from_label
from cluster.core.voting_sets import majority
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, call_many, json_of
from replication.bodies import body_requests
from replication.log import registers
from replication.log.writes import bucket_consistency
from replication.models import RegionKind, ReplicationRegion
from rs3gw.common import clock, hlc, identity, unchanged_files
from rs3gw.common.commit_detection import cached_while_quiet
from rs3gw.common.private_file import write_durably
from rs3gw.common.releases import Level
from rs3gw.common.slots import Slot
from rs3gw.storage import selectors

FILE_NAME = "majority-writes.json"
# After a change, the clocks of the members may differ, and earlier writes may still be under way.
MARGIN_MS = 60_000
# Whether a paired region is a standby of this one, and so sends no objects.
is_own_standby: Slot[[str], bool] = Slot()
#: Answers `since_ms`: since when this member has had its index, and all writes of its region have
#: waited for a majority. It is null if they do not.
MAJORITY_WRITES = Endpoint(
    "GET",
    "/_cluster/majority-writes",
    request=EMPTY,
    answer=json_of(dict[str, int | None]),
    timeout_seconds=10.0,
)


def observe() -> None:
    """Keep this member's record true. It writes only when the answer changes."""
    if not cluster.registered_peers():
        _path().unlink(missing_ok=True)
        return
    record = _load()
    if not _do_all_wait():
        since_ms = None
    elif record and record["since_ms"] is not None:
        return
    elif cluster.self_info().has_all_writes:
        since_ms = clock.now_ms() + (MARGIN_MS if record else 0)
    else:
        return
    if (wanted := {"actor": identity.load().actor, "since_ms": since_ms}) != record:
        _store(wanted)


def proven_since_ms() -> float | None:
    """Return the time after which no acknowledged write is lost; infinite if there is none.

    Returns:
        None if a member has not answered.
    """
    if cluster.nodes_below(Level.V0_6_0):
        return math.inf
    replies = call_many(body_requests.reachable_peers(), MAJORITY_WRITES, None)
    if replies.errors:
        return None
    snapshot = cluster.snapshot()
    members = {node.node_id for node in snapshot.registered}
    times_ms = [
        answer.get("since_ms") for name, answer in replies.answers.items() if name in members
    ]
    witnessed_ms = [one for one in (*times_ms, _own_since_ms()) if one is not None]
    counted = sum(node.is_counted for node in snapshot.members)
    # A member that was removed may have been the only other one with a write.
    removed_ms = max((one.at_ms + MARGIN_MS for one in snapshot.removals), default=0)
    return max(removed_ms, witnessed_since_ms(witnessed_ms, max(counted, len(members))))


def witnessed_since_ms(times_ms: Collection[int], member_count: int) -> float:
    """Return since when each majority has had a witness, given since when each member is one."""
    needed = member_count - majority(member_count) + 1
    return sorted(times_ms)[needed - 1] if len(times_ms) >= needed else math.inf


@serve(MAJORITY_WRITES)
def handle_majority_query(_: Caller, __: None) -> dict[str, int | None]:
    return {"since_ms": _own_since_ms()}


def _own_since_ms() -> int | None:
    since_ms = _load().get("since_ms")
    if since_ms is None or not cluster.has_vote() or not _do_all_wait():
        return None
    # A bucket may have had another mode for a moment between two observations.
    changes = registers.BUCKET_SETTINGS.current(name=bucket_consistency.SETTING)
    return max([since_ms, *(hlc.physical_ms(one.hlc) + MARGIN_MS for one in changes)])


def _do_all_wait() -> bool:
    """Return whether no member acknowledges an object before a majority has its entry."""
    labels = (node.metadata.get(LABEL_SETTINGS, "") for node in cluster.registered_peers())
    modes = {from_label(label).get("RS3GW_REPLICATION_MODE") for label in labels}
    modes.add(settings.RS3GW_REPLICATION_MODE)
    return modes <= {ReplicationMode.QUORUM, ReplicationMode.SYNCHRONOUS} and not _has_exceptions()


@cached_while_quiet
def _has_exceptions() -> bool:
    """One node alone acknowledges a change from another region, or to a degraded bucket."""
    paired = ReplicationRegion.objects.filter(kind=RegionKind.RS3GW).values_list("name", flat=True)
    if not all(map(is_own_standby, paired)):
        return True
    changed = registers.BUCKET_SETTINGS.current(name=bucket_consistency.SETTING, is_deleted=False)
    buckets = filter(None, (selectors.find_incarnation(one.part) for one in changed))
    return any(
        one.write == ReplicationMode.ASYNCHRONOUS or one.degrade_after_seconds
        for one in map(bucket_consistency.consistency_of, buckets)
    )


def _load() -> dict[str, int | None]:
    """Return the record; an empty one if there is none of this index."""
    with suppress(OSError, ValueError, TypeError, KeyError):
        record = json.loads(unchanged_files.read_bytes(_path()))
        if record["actor"] == identity.load().actor:
            return {"actor": record["actor"], "since_ms": record["since_ms"]}
    return {}


def _store(record: dict[str, int | None]) -> None:
    try:
        write_durably(_path(), json.dumps(record), mode=0o644)
    except OSError:
        # On a full disk, no record is better than an outdated one.
        _path().unlink(missing_ok=True)


def _path() -> Path:
    return Path(settings.RS3GW_DATA_DIR) / FILE_NAME
