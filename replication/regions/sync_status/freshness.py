"""How far the copies in this region lag behind the regions that send them.

Only the sender knows its backlog, so it is polled, but only while health is checked here. The
age of its last response counts as lag: during a partition, nothing arrives and copies become stale.
"""

import contextlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any

from django.conf import settings

from cluster import selectors as cluster_selectors
from cluster.peer.serving import Caller, serve
from cluster.rpc import call_many
from replication.log.sending import link_breakers
from replication.log.status import node_backlog
from replication.models import BucketReplicationConfig, Lane, LaneState, ReplicationRegion
from replication.regions.read_through import region_requests
from replication.regions.read_through.read_answers import being_copied_predicate
from replication.regions.region_endpoints import NODE_LAG, REGION_LAG, LagQuery, RuleLag
from rs3gw.common import clock, process_state, shared_state
from rs3gw.common.errors import SealError

REFRESH_INTERVAL_SECONDS = 2.0
WAIT_SECONDS = 0.5
_LAG_FIELDS = ("name", "bucket", "destination_bucket", "rpo_seconds")
# By bucket: the monotonic time up to which all writes have arrived (or None), and the target.
Report = Mapping[str, tuple[float | None, float]]
_reports: dict[str, Report] = process_state.resettable(shared_state.in_supervisor(__name__, {}))
_refreshed_at_ms = shared_state.shared_integers()


@dataclass(frozen=True, slots=True)
class SourceLag:
    """How far the copy of a bucket lags behind a region that sends it."""

    region: str
    lag_seconds: float | None
    target_seconds: float

    @property
    def is_fresh(self) -> bool:
        return self.lag_seconds is not None and self.lag_seconds <= self.target_seconds


def lags_by_bucket(names: Iterable[str]) -> dict[str, list[SourceLag]]:
    """Return the sources of each bucket. A region that has not answered yet may be one."""
    regions = list(
        ReplicationRegion.objects.exclude(sealed_pairing_key="").values_list("name", flat=True)
    )
    _refresh(regions)
    reports, now = _reports.copy(), clock.monotonic()
    lags: dict[str, list[SourceLag]] = {name: [] for name in names}
    for region in regions:
        for name, sources in lags.items():
            if region not in reports:
                sources.append(SourceLag(region, None, settings.RS3GW_LAG_TARGET_SECONDS))
            elif name in reports[region]:
                complete_at, target = reports[region][name]
                lag = None if complete_at is None else round(now - complete_at, 1)
                sources.append(SourceLag(region, lag, target))
    return lags


def _refresh(regions: Iterable[str]) -> None:
    now = clock.monotonic()
    if now - _refreshed_at_ms[0] / 1000 < REFRESH_INTERVAL_SECONDS:
        return
    _refreshed_at_ms[0] = int(now * 1000)
    calls = []
    for name in regions:
        # A pairing key that cannot be decrypted leaves the lag unknown; health is still answered.
        with contextlib.suppress(SealError):
            calls.append(
                region_requests.start_call(name, REGION_LAG, {}, partial(_store_lags, now))
            )
    for pending in calls:
        pending.wait(seconds_max=now + WAIT_SECONDS - clock.monotonic())


def _store_lags(asked_at: float, region: str, lags: list[RuleLag]) -> None:
    former, report = _reports.get(region, {}), {}
    # Of several rules and nodes, the one that is furthest over its target comes last.
    for name, lag, target in sorted(lags, key=lambda one: (one[1] is None, (one[1] or 0) - one[2])):
        known_at = former.get(name, (None,))[0]
        report[name] = (known_at if lag is None else asked_at - lag, float(target))
    _reports.update({region: report})


def _local_lags(region: str) -> list[RuleLag]:
    """Return for each rule to a region how long its oldest change has waited on this node."""
    rules = BucketReplicationConfig.in_effect.filter(region__name=region, is_enabled=True)
    rules = rules.only(*_LAG_FIELDS)
    if not rules:
        return []
    unsent = node_backlog.by_rule()
    lanes = Lane.objects.filter(destination_kind="region", destination=region)
    lane_states = set(lanes.values_list("state", flat=True))
    is_known = bool(lane_states) and LaneState.RESYNC not in lane_states
    is_being_copied = being_copied_predicate(region)
    return [
        (
            row.destination_bucket or row.bucket,
            unsent[row.name].seconds
            if is_known and not is_being_copied(row.bucket, row.name)
            else None,
            row.rpo_seconds or settings.RS3GW_LAG_TARGET_SECONDS,
        )
        for row in rules
    ]


@serve(NODE_LAG)
def handle_member_request(_: Caller, query: LagQuery) -> list[RuleLag]:
    return _local_lags(query.get("region", ""))


@region_requests.serve_encrypted(REGION_LAG)
def handle_region_request(region: str, _: dict[str, Any]) -> list[RuleLag]:
    """Return how long the oldest change of each rule to a region has waited, on each node."""
    lags, peers = _local_lags(region), cluster_selectors.registered_peers()
    members = link_breakers.usable_members(node for node in peers if node.is_routable)
    answers = call_many(members, NODE_LAG, LagQuery(region=region)).answers
    lags += [lag for answer in answers.values() for lag in answer]
    if len(answers) < len(peers):
        # A node that is down may have writes that it has not sent.
        lags = [(name, None, target) for name, _lag, target in lags]
    return lags
