"""Reads the membership table through a snapshot of at most `SNAPSHOT_SECONDS`."""

import threading
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property
from typing import Any

from django.conf import settings
from django.core.signals import setting_changed
from django.db import DatabaseError, connection
from django.dispatch import receiver

from cluster import conf, last_members, signing_keys
from cluster.core import region_wide_settings, tls_policy
from cluster.core.membership import MemberRecord, Membership, NodeAttributes, Status
from cluster.core.node import (
    LABEL_REFUSES_WRITES,
    LABEL_SETTINGS,
    LABEL_TLS,
    NOT_ACTIVE_YET,
    ClusterHealth,
    Lifecycle,
    Liveness,
    NodeInfo,
    NodeState,
    combined_state,
    health_of,
)
from cluster.core.removed_nodes import Removal, Removals
from cluster.core.voting_sets import Electorate
from cluster.models import Node, NodeTransition, PeerView, RemovedNode, SeedContact
from rs3gw.common import (
    clock,
    commit_detection,
    identity,
    node_confirmation,
    process_state,
    shared_state,
)
from rs3gw.common.live_columns import LiveColumns
from rs3gw.common.prepared_query import prepared
from rs3gw.common.releases import Level

SNAPSHOT_SECONDS = 0.5
# Self-reported values: columns of the row, and fields of `NodeAttributes` and `NodeInfo`.
REPORTED_FIELDS = (
    "region",
    "address",
    "is_member",
    "actor",
    "version",
    "s3_url",
    "admin_url",
    "metadata",
)
_with_secrets = Node.objects.annotate(has_secrets=signing_keys.HAS_SECRETS)
_nodes = prepared(_with_secrets)
_removed = prepared(RemovedNode.objects.all())
LAST_SEEN = LiveColumns(Node, "last_seen", subject=["node_id"])
ROUND_TRIPS = LiveColumns(PeerView, "told_at", "rtt_ms", subject=["observer", "node_id"])


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """The membership table at one moment, and values derived from it.

    Attributes:
        is_apart: This node is unconfirmed and its region has not accepted it. It then reads as if
            it were the only member, and refuses writes.
    """

    own: NodeInfo
    members: tuple[NodeInfo, ...]
    registered: tuple[NodeInfo, ...]
    routable: tuple[NodeInfo, ...]
    electorate: Electorate
    table: Membership
    removals: Removals
    rows: Mapping[str, Node]
    read_at: float
    is_apart: bool = False

    @property
    def peers(self) -> list[NodeInfo]:
        return [node for node in self.members if not node.is_self]

    @property
    def quorum_size(self) -> int:
        return len(self.electorate.current) + self.electorate.unmet

    @property
    def own_removal(self) -> Removal | None:
        """This node's removal record under its current writer id; None if there is none."""
        return self.removals.find(self.own.node_id, self.own.actor)

    @property
    def is_closed_by_leave(self) -> bool:
        """Whether a write would come too late to be handed over to the nodes that stay."""
        return LABEL_REFUSES_WRITES in self.own.metadata

    @cached_property
    def closed_because(self) -> str:
        """Why this node accepts no writes now; "" if it does."""
        own, removal = self.own, self.own_removal
        if removal is not None:
            return (
                f"{own.node_id} was removed from the cluster by {removal.removed_by} (epoch "
                f"{removal.epoch}) while it was unreachable. It keeps its data and refuses "
                "writes. Run `rs3gw join` on that node to make it a member again. Nothing was "
                "stored."
            )
        if self.is_closed_by_leave:
            return (
                f"{own.node_id} {'is leaving' if own.is_member else 'has left'} its region and "
                "refuses writes. Nothing was stored. Use another node."
            )
        if self.is_apart:
            return (
                f"{own.node_id} was restored or copied, and has not joined its region. Nothing was "
                f"stored. {node_confirmation.HOW_TO_CONFIRM}"
            )
        if own.is_member and self._is_joining:
            return (
                f"{own.node_id} has just started and is asking the other nodes whether it "
                "has lost any writes. Nothing was stored. Retry in a moment."
            )
        return ""

    @cached_property
    def is_copying(self) -> bool:
        """Whether this node is new and does not have all objects of the region yet."""
        return not self.own.is_member and self._is_joining

    @property
    def has_vote(self) -> bool:
        """Whether this node counts when a majority must confirm: it is an active member."""
        return self.own.is_member and not self._is_joining

    @property
    def _is_joining(self) -> bool:
        return self.own.lifecycle in NOT_ACTIVE_YET and len(self.members) > 1


class _Cache:
    def __init__(self) -> None:
        self._snapshot: Snapshot | None = None
        self._last_read: tuple[object, Snapshot] | None = None
        self._lock = threading.Lock()
        # Changes when any web process has changed the table.
        self._version = shared_state.shared_integers()
        self._read_version = 0

    def get(self) -> Snapshot:
        now = clock.monotonic()
        version = self._version[0]
        snapshot = self._snapshot if version == self._read_version else None
        if snapshot is not None and snapshot.is_apart and node_confirmation.is_confirmed():
            # No task may mistake this node for the only member.
            snapshot = None
        if snapshot is not None and 0 <= now - snapshot.read_at < SNAPSHOT_SECONDS:
            return snapshot
        if connection.vendor != "sqlite" and (snapshot is None or not self._lock.locked()):
            # Before the lock: the threads that wait for it may hold all connections of the pool.
            connection.ensure_connection()
        # One thread reads; the others keep using the previous snapshot.
        if not self._lock.acquire(blocking=snapshot is None):
            assert snapshot is not None
            return snapshot
        try:
            self._snapshot = fresh = self._read(now)
            self._read_version = version
            return fresh
        finally:
            self._lock.release()

    def _read(self, now: float) -> Snapshot:
        """Read the table, unless no setting was changed since it was last read."""
        identity.refresh()
        mark, is_apart = commit_detection.settings_marker(), _is_isolated()
        version = None if mark is None else (mark, identity.load(), is_apart)
        last_read = self._last_read  # Another thread may clear it.
        if version is not None and last_read is not None and last_read[0] == version:
            # A replaced secret expires on time, even if nothing was committed.
            signing_keys.refresh_keys(is_any=bool(conf.keys.label))
            return replace(last_read[1], read_at=now)
        fresh = _isolated_snapshot(_read_snapshot(now)) if is_apart else _read_snapshot(now)
        self._last_read = None if version is None else (version, fresh)
        return fresh

    def expire(self) -> None:
        self._snapshot = None

    def clear(self) -> None:
        self._snapshot = self._last_read = None
        shared_state.bump_version(self._version)


_cache = _Cache()
snapshot = _cache.get


def read_fresh_snapshot() -> Snapshot:
    """Return the table as it is now, and refresh the snapshot of the other selectors."""
    _cache.expire()
    return _cache.get()


def has_other_members() -> bool:
    """Return whether the region has another node, regardless of whether that node is running."""
    return Node.objects.filter(is_self=False).exclude(state=Lifecycle.LEFT).exists()


@receiver(setting_changed)
@process_state.on_reset
def invalidate_cache(**_: object) -> None:
    """Drop the cached snapshot; call it after this process has changed the table."""
    _cache.clear()


def members() -> list[NodeInfo]:
    return list(snapshot().members)


def member(node_id: str) -> NodeInfo | None:
    return next((node for node in snapshot().members if node.node_id == node_id), None)


def is_stranger(node_id: str, actor: int) -> bool:
    """Return whether this region was restored, and lacks the record of a writer that calls it."""

    def is_known(now: Snapshot) -> bool:
        return node_id in now.rows and now.rows[node_id].actor == actor

    if not actor or is_known(now := snapshot()) or not now.removals.restored_ms:
        return False
    return not is_known(read_fresh_snapshot())


def last_seen(node: NodeInfo) -> datetime:
    """Return when this node last had contact with a member; it may ask the other processes."""
    if node.is_self:
        return clock.utcnow()
    row = snapshot().rows.get(node.node_id)
    return node.last_seen if row is None else LAST_SEEN.current(row).last_seen


def with_last_seen(nodes: Iterable[NodeInfo]) -> list[NodeInfo]:
    return [replace(node, last_seen=last_seen(node)) for node in nodes]


def self_info() -> NodeInfo:
    return snapshot().own


def peers() -> list[NodeInfo]:
    return snapshot().peers


def registered_members() -> list[NodeInfo]:
    """Return the members that count for a majority: active, leaving, restarting and failed."""
    return list(snapshot().registered)


def registered_peers() -> list[NodeInfo]:
    return [node for node in snapshot().registered if not node.is_self]


def absent_peers() -> list[NodeInfo]:
    """Return the other registered members that are down, or do not work."""
    return [node for node in registered_peers() if not node.is_routable]


def routable() -> list[NodeInfo]:
    """Return the registered members that are up and working, this node included."""
    return list(snapshot().routable)


def quorum_size() -> int:
    """Return the number of nodes over which a majority is counted.

    These are the registered members, this node, and the configured seeds. A seed that was never met
    may be a member that this node does not know yet. So a node that starts alone has no majority.
    """
    return snapshot().quorum_size


def electorate() -> Electorate:
    return snapshot().electorate


def health() -> ClusterHealth:
    return health_of(snapshot().members)


def is_quorum_available() -> bool:
    now = snapshot()
    return now.electorate.is_reached([node.node_id for node in now.routable])


def write_refusal_reason() -> str:
    """Return why this node accepts no writes now; "" if it does."""
    return snapshot().closed_because


def is_copying() -> bool:
    """Return whether this node is new and does not have all objects of the region yet."""
    return snapshot().is_copying


def has_vote() -> bool:
    """Return whether this node counts when a majority must confirm."""
    return snapshot().has_vote


def own_removal_record() -> Removal | None:
    """Return this node's removal record under its current writer id, or None."""
    return snapshot().own_removal


def node_counts() -> dict[str, int]:
    states = [node.state for node in members()]
    return {state.value: states.count(state) for state in NodeState}


def peer_views() -> list[PeerView]:
    return ROUND_TRIPS.all_current(PeerView.objects.filter(observer=identity.load().node_id))


def nodes_below(level: Level) -> list[str]:
    """Return the other nodes whose release is older than a level."""
    return [n.node_id for n in registered_members() if not n.is_self and n.level < level]


def too_old_members() -> list[NodeInfo]:
    """Return the other nodes that must be upgraded before they get or send changes."""
    return [node for node in members() if node.is_too_old]


def enforced_tls_mode() -> str:
    """Return `auto` or `require` if all members have that RS3GW_CLUSTER_TLS, else ""."""
    return tls_policy.enforced_mode(settings.RS3GW_CLUSTER_TLS, _peer_tls_modes(snapshot().rows))


def _peer_tls_modes(rows: Mapping[str, Node]) -> frozenset[str]:
    others = (row for row in rows.values() if not row.is_self and row.state != Lifecycle.LEFT)
    return frozenset(row.metadata.get(LABEL_TLS, tls_policy.TlsMode.OFF) for row in others)


def differing_settings() -> dict[str, dict[str, list[str]]]:
    """Return settings that should be the same on all nodes but are not, by value and node."""
    labels = {node.node_id: node.metadata.get(LABEL_SETTINGS, "") for node in snapshot().members}
    return region_wide_settings.differences(
        {node_id: region_wide_settings.from_label(text) for node_id, text in labels.items()}
    )


def transitions(node_id: str, limit: int = 50) -> list[NodeTransition]:
    return list(NodeTransition.objects.filter(node__node_id=node_id).select_related("node")[:limit])


def node_info_from_row(row: Node) -> NodeInfo:
    lifecycle = Lifecycle(row.state)
    liveness = Liveness.ALIVE if row.is_self else Liveness(row.liveness)
    copied = ("node_id", "incarnation", "is_self", "disk_free_bytes", "disk_total_bytes")
    return NodeInfo(
        state=combined_state(lifecycle, liveness),
        lifecycle=lifecycle,
        liveness=liveness,
        last_seen=clock.utcnow() if row.is_self else row.last_seen,
        **{name: getattr(row, name) for name in (*REPORTED_FIELDS, *copied)},
    )


def member_record_from_row(row: Node) -> MemberRecord:
    """Return a row as this node reports it to others."""
    liveness = Liveness.ALIVE if row.is_self else row.liveness
    return MemberRecord(
        node_id=row.node_id,
        incarnation=row.incarnation,
        status=Status.LEFT if row.state == Lifecycle.LEFT else Status(str(liveness)),
        facts=NodeAttributes(
            lifecycle=Lifecycle(row.state), **{name: getattr(row, name) for name in REPORTED_FIELDS}
        ),
    )


def removal_from_row(row: RemovedNode) -> Removal:
    return Removal(
        node_id=row.node_id,
        actor=row.actor,
        epoch=row.epoch,
        removed_by=row.removed_by,
        at_ms=int(row.removed_at.timestamp() * 1000),
    )


def own_attributes(
    lifecycle: Lifecycle, *, is_member: bool, labels: Mapping[str, str] | None = None
) -> NodeAttributes:
    """Return this node's self-reported attributes.

    `labels` are added to its configured metadata, such as that it is stopping.
    """
    s3_url = conf.s3_url()
    return NodeAttributes(
        region=settings.RS3GW_REGION,
        address=settings.RS3GW_CLUSTER_ADVERTISE_ADDR,
        lifecycle=lifecycle,
        is_member=is_member,
        actor=identity.load().actor,
        version=settings.RS3GW_VERSION,
        s3_url=s3_url,
        admin_url=f"{s3_url}/admin/",
        metadata={**conf.configured_labels(), **(labels or {})},
    )


def _node_rows() -> list[Any]:
    """`rs3gw check --upgrade` reads the tables before their migration, without the last column."""
    try:
        return _nodes()
    except DatabaseError as error:
        if "room_bytes" not in str(error):
            raise
        return list(_with_secrets.defer("room_bytes"))


def _read_snapshot(now: float) -> Snapshot:
    rows = {row.node_id: row for row in _node_rows()}
    signing_keys.refresh_keys(is_any=any(row.has_secrets for row in rows.values()))
    own = _own_info(rows.get(identity.load().node_id))
    others: list[NodeInfo] = []
    if conf.is_enabled() and own.lifecycle != Lifecycle.LEFT:
        others = [
            node_info_from_row(row)
            for row in rows.values()
            if row.node_id != own.node_id and row.state != Lifecycle.LEFT
        ]
    present = tuple(sorted([own, *others], key=lambda node: node.node_id))
    removed = Removals(map(removal_from_row, _removed()))
    conf.epoch.known = removed.epoch
    conf.peer_tls.modes = _peer_tls_modes(rows)
    registered_now = tuple(n for n in present if n.is_member and n.lifecycle != Lifecycle.LEFT)
    return Snapshot(
        own=own,
        members=present,
        registered=registered_now,
        routable=tuple(node for node in registered_now if node.is_routable),
        electorate=_electorate(own, others, rows),
        table=Membership(member_record_from_row(row) for row in rows.values()),
        removals=removed,
        rows=rows,
        read_at=now,
    )


def _is_isolated() -> bool:
    mark = node_confirmation.unconfirmed_mark()
    return conf.is_enabled() and mark is not None and bool(mark.obstacle)


def _isolated_snapshot(whole: Snapshot) -> Snapshot:
    """Return the snapshot of a node that serves what it has, without the other members."""
    own = replace(whole.own, state=NodeState.ACTIVE, lifecycle=Lifecycle.ACTIVE, is_member=True)
    return replace(
        whole,
        own=own,
        members=(own,),
        registered=(own,),
        routable=(own,),
        electorate=Electorate(current=frozenset({own.node_id})),
        is_apart=True,
    )


def _own_info(row: Node | None) -> NodeInfo:
    if row is not None:
        return node_info_from_row(row)
    # Not started yet: a node without a cluster is complete by itself, any other is starting.
    lifecycle = Lifecycle.STARTING if conf.is_enabled() else Lifecycle.ACTIVE
    facts = own_attributes(lifecycle, is_member=not conf.is_enabled())
    return node_info_from_row(
        Node(
            node_id=identity.load().node_id,
            state=lifecycle.value,
            incarnation=0,
            is_self=True,
            **{name: getattr(facts, name) for name in REPORTED_FIELDS},
        )
    )


def _electorate(own: NodeInfo, peers: Iterable[NodeInfo], rows: Mapping[str, Node]) -> Electorate:
    counted = [own, *(peer for peer in peers if peer.is_counted)]
    current = frozenset(node.node_id for node in counted)
    joining = frozenset(node.node_id for node in counted if not node.is_member)
    if not conf.is_enabled() or own.lifecycle == Lifecycle.LEFT:
        return Electorate(current=current, joining=joining)
    seeds = list(seed_nodes(rows.values()).values())
    left = {row.node_id for row in rows.values() if row.state == Lifecycle.LEFT}
    # Seeds count before they are members: each that was never met, and each that is known by name.
    unmet = seeds.count("") + len(set(seeds) - {""} - current - left)
    settled = frozenset(row.node_id for row in rows.values() if row.was_counted)
    return Electorate(current=current, settled=settled, unmet=unmet, joining=joining)


def seed_nodes(rows: Iterable[Node]) -> dict[str, str]:
    """Return the node at each seed address of another node; "" if it was never met."""
    seeds: Sequence[str] = conf.cluster_config().other_seeds()
    # Nodes that left come first, so that a node which took over its address replaces it.
    left_first = sorted(rows, key=lambda row: row.state != Lifecycle.LEFT)
    if all(row.is_self and not row.is_member for row in left_first):
        seeds = seeds or last_members.addresses()
    by_address = {row.address: row.node_id for row in left_first}
    node_ids = {seed: by_address.get(seed, "") for seed in seeds}
    missing = [seed for seed, node_id in node_ids.items() if not node_id]
    if missing:
        node_ids.update(_seed_contacts(*missing))
    return node_ids


@commit_detection.cached_while_quiet
def _seed_contacts(*addresses: str) -> dict[str, str]:
    return dict(SeedContact.objects.filter(address__in=addresses).values_list("address", "node_id"))
