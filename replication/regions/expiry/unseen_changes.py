"""Asks members and regions whether they have confirmed changes that this node has not seen."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cached_property

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import NodeInfo
from cluster.errors import PeerError
from cluster.rpc import call_many
from replication.log.member_endpoints import FRONTIER, FrontierQuery
from replication.log.status import member_progress, selectors
from replication.models import ReplicationRegion
from replication.regions.agreed import mirror_terms, receipts
from replication.regions.core.receipt_values import EVERY, Statement
from replication.regions.failover import main_sites
from replication.regions.failover.core import Phase
from replication.regions.read_through import region_requests
from replication.regions.region_endpoints import REGION_LAG
from replication.regions.sync_status import region_watch
from replication.regions.sync_status.core.region_contact import ContactState
from rs3gw.common import clock
from rs3gw.common.errors import SealError
from rs3gw.storage import selectors as storage
from rs3gw.storage.models import Bucket

ANSWER_LASTS_SECONDS = 2.0
TIMEOUT_SECONDS = 5.0
# How long to wait for the changes that are on their way.
ARRIVAL_SECONDS = 10.0
POLL_SECONDS = 0.25


@dataclass(frozen=True, slots=True)
class _RegionLags:
    """The age of a region's oldest unsent change, by bucket here; infinite if it cannot tell."""

    asked_at: float
    seconds: Mapping[str, float]


class ArrivalCheck:
    """The questions of one run over many buckets. A peer that has failed is not asked again."""

    def __init__(self) -> None:
        self._missing_members: list[str] = []
        self._silent_regions: set[str] = set()
        self._slow_regions: set[str] = set()
        self._lags: dict[str, _RegionLags] = {}

    @cached_property
    def _regions(self) -> Mapping[str, bool]:
        """Whether each paired region is enabled."""
        paired = ReplicationRegion.objects.exclude(sealed_pairing_key="")
        return dict(paired.values_list("name", "is_enabled"))

    @cached_property
    def _known_as_silent(self) -> set[str]:
        contacts = region_watch.contacts().items()
        return {name for name, contact in contacts if contact.state is ContactState.SILENT}

    @property
    def has_peers(self) -> bool:
        return bool(self._regions or cluster.registered_peers())

    def missing_members(self) -> list[str]:
        """Wait for what the members have confirmed by now; return those whose changes lack."""
        self._missing_members = self._missing_members or _wait_for_members()
        return self._missing_members

    def missing_regions(self, bucket: Bucket) -> list[str]:
        """Like `missing_members`, for the regions that may send changes of a bucket."""
        missing = []
        for region, is_enabled in self._regions.items():
            may_send = _may_send(region, bucket)
            # A region that answers is asked anyway: its rule may be newer than its statement.
            is_asked = may_send or (is_enabled and region not in self._known_as_silent)
            if not is_asked or self._wait_for_region(region, bucket.name):
                continue
            is_expected = may_send and not _was_given_up(region, bucket)
            if is_expected or region not in self._silent_regions:
                missing.append(region)
        return missing

    def _wait_for_region(self, region: str, bucket: str) -> bool:
        since = clock.monotonic()

        def has_arrived(*, reuses_seconds: float = 0.0) -> bool:
            lags = self._lags.get(region)
            if lags is None or clock.monotonic() - lags.asked_at >= reuses_seconds:
                lags = self._lags[region] = _fetch_lags(region)
            return lags.seconds.get(bucket, 0.0) <= max(0.0, lags.asked_at - since)

        if region in self._silent_regions:
            return False
        try:
            if has_arrived(reuses_seconds=ANSWER_LASTS_SECONDS):
                return True
            if region in self._slow_regions or self._lags[region].seconds[bucket] > ARRIVAL_SECONDS:
                return False
            if _poll(has_arrived):
                return True
            self._slow_regions.add(region)
        except PeerError, SealError:
            self._silent_regions.add(region)
        return False


def _poll(is_done: Callable[[], bool]) -> bool:
    deadline = clock.monotonic() + ARRIVAL_SECONDS
    while not is_done():
        if clock.monotonic() >= deadline:
            return False
        clock.sleep(POLL_SECONDS)
    return True


def awaited_members() -> list[NodeInfo]:
    evicted = member_progress.evicted_ids()
    return [node for node in cluster.registered_peers() if node.node_id not in evicted]


def _wait_for_members() -> list[str]:
    peers = awaited_members()
    answers = call_many(peers, FRONTIER, FrontierQuery(), timeout_seconds=TIMEOUT_SECONDS).answers
    if silent := [node.node_id for node in peers if node.node_id not in answers]:
        return silent

    def ahead() -> list[str]:
        applied = selectors.frontiers()
        return [node.node_id for node in peers if _is_ahead(node, answers[node.node_id], applied)]

    return [] if _poll(lambda: not ahead()) else ahead()


def _is_ahead(node: NodeInfo, frontiers: Mapping[str, int], applied: Mapping[int, int]) -> bool:
    return any(
        int(actor) & ~member_progress.SHARD_MASK == node.actor and seq > applied.get(int(actor), 0)
        for actor, seq in frontiers.items()
    )


def _fetch_lags(region: str) -> _RegionLags:
    asked_at, seconds = clock.monotonic(), dict[str, float]()
    for bucket, lag, _ in region_requests.call_region(region, REGION_LAG, {}, TIMEOUT_SECONDS):
        seconds[bucket] = max(seconds.get(bucket, 0.0), float("inf") if lag is None else lag)
    return _RegionLags(asked_at, seconds)


def _may_send(region: str, bucket: Bucket) -> bool:
    """Return whether a mirror or a rule of a region leads into a bucket, as far as is known."""
    if any(mirror.region == region for mirror in mirror_terms.mirrors_with_bucket(bucket)):
        return True
    sends = (receipts.current_statement(region) or Statement()).sends
    if EVERY not in sends:
        return bucket.name in sends
    # Its rules are unknown, so it may send any bucket that is copied from it or to it.
    usage, rules = storage.usage_of(bucket), selectors.bucket_rules(bucket.name)
    return region in (bucket.region, usage.source_region if usage else "") or any(
        rule.is_enabled and rule.region == region for rule in rules
    )


def _was_given_up(region: str, bucket: Bucket) -> bool:
    """Return whether an operator has taken over from a region that has not come back since."""
    names = [
        bucket.name,
        *map(mirror_terms.decision_name, mirror_terms.mirrors_with_bucket(bucket)),
    ]
    decisions = filter(None, (main_sites.find_decision(region, name) for name in names))
    return any(
        one.is_forced and one.phase is Phase.SWITCHED and one.main == settings.RS3GW_REGION
        for one in decisions
    )
