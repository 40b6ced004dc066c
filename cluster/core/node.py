"""States of a node.

`Lifecycle` is what a node reports of itself, `Liveness` what this node observes. `NodeState`
combines both for display: a node that is unreachable is FAILED, whatever it reported last.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum

from cluster.core import announced_levels
from cluster.core.copy_sources import PendingSources, pending_sources_from_label

# Labels that nodes set on themselves. They are metadata, so all nodes forward them unchanged.
LABEL_STOPPING = "rs3gw.stopping"
LABEL_COUNTED = "rs3gw.counted"
LABEL_AWAITS = "rs3gw.awaits"
LABEL_SET = "yes"
# Value of LABEL_COUNTED for a member that joins again with the disk that it had.
SAME_DISK = "same disk"
LABEL_SECRETS = "rs3gw.secrets"
LABEL_LEFT_AT = "rs3gw.left_at"
LABEL_REFUSES_WRITES = "rs3gw.refuses_writes"
LABEL_FOUNDED = "rs3gw.founded"
LABEL_TLS = "rs3gw.tls"
LABEL_SETTINGS = "rs3gw.settings"
LABEL_COMMIT = "rs3gw.commit"
LABEL_WEIGHT = "weight"
LABEL_AUTO_WEIGHT = "rs3gw.auto_weight"
LABEL_SIZE = "rs3gw.size"
LABEL_DISKS = "rs3gw.disks"
LABEL_DRIVES = "rs3gw.drives"
# The URL of the node's own S3 port, if its `s3_url` is a public one that may lead to any node.
LABEL_S3_PORT_URL = "rs3gw.s3_port"
# The node was one of several under a release without a map of bodies.
LABEL_BEFORE_MAP = "rs3gw.before_map"


def predates_map(labels: Mapping[str, str]) -> bool:
    """Return whether a node runs, or once ran, a release that places bodies by rank."""
    return LABEL_SIZE not in labels or LABEL_BEFORE_MAP in labels


class NodeState(StrEnum):
    """The state that operators see."""

    STARTING = "starting"
    JOINING = "joining"
    ACTIVE = "active"
    LEAVING = "leaving"
    FAILED = "failed"


class Lifecycle(StrEnum):
    STARTING = "starting"
    JOINING = "joining"
    ACTIVE = "active"
    LEAVING = "leaving"
    LEFT = "left"


NOT_ACTIVE_YET = frozenset({Lifecycle.STARTING, Lifecycle.JOINING})


class Liveness(StrEnum):
    ALIVE = "alive"
    SUSPECT = "suspect"
    FAILED = "failed"


# A restart begins again at STARTING, from wherever the node was when it stopped.
TRANSITIONS: Mapping[Lifecycle, frozenset[Lifecycle]] = {
    Lifecycle.STARTING: frozenset(
        {Lifecycle.STARTING, Lifecycle.JOINING, Lifecycle.ACTIVE, Lifecycle.LEAVING}
    ),
    Lifecycle.JOINING: frozenset({Lifecycle.STARTING, Lifecycle.ACTIVE, Lifecycle.LEAVING}),
    Lifecycle.ACTIVE: frozenset({Lifecycle.STARTING, Lifecycle.LEAVING}),
    Lifecycle.LEAVING: frozenset({Lifecycle.STARTING, Lifecycle.LEFT}),
    Lifecycle.LEFT: frozenset({Lifecycle.STARTING}),
}


def is_valid_transition(old: Lifecycle, new: Lifecycle) -> bool:
    return new in TRANSITIONS[old]


def combined_state(lifecycle: Lifecycle, liveness: Liveness) -> NodeState:
    """Return the visible state; a node that has left appears as leaving."""
    if lifecycle == Lifecycle.LEFT:
        return NodeState.LEAVING
    if liveness == Liveness.FAILED:
        return NodeState.FAILED
    return NodeState(lifecycle.value)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeInfo:
    """A node as this node knows it now.

    Attributes:
        last_seen: The last contact that was stored. For a node that is up and working,
            `selectors.last_seen` returns a later one.
        metadata: Labels; `zone` is its failure domain.
        actor: Writer id of its data directory; another one means another disk.
        incarnation: Counter that it raises with every change of its own record.
        is_member: Whether it has been active with this data directory. It then counts until it
            leaves, also while it restarts or is down.
        disk_free_bytes: None until it has reported it.
    """

    node_id: str
    address: str
    state: NodeState
    last_seen: datetime
    version: str = ""
    metadata: Mapping[str, str] = field(default_factory=dict)
    region: str = ""
    actor: int = 0
    incarnation: int = 0
    liveness: Liveness = Liveness.ALIVE
    lifecycle: Lifecycle = Lifecycle.ACTIVE
    is_member: bool = True
    s3_url: str = ""
    admin_url: str = ""
    is_self: bool = False
    disk_free_bytes: int | None = None
    disk_total_bytes: int | None = None

    @property
    def protocol(self) -> str:
        """The released field of the REST API that `level` has replaced."""
        return "1-2" if self.level else "1-1"

    @property
    def level(self) -> int:
        """The level of its release, to compare with `releases.Level`."""
        return announced_levels.level_of_member(self.version, self.metadata)

    @property
    def is_too_old(self) -> bool:
        """Whether its release must be upgraded before it gets or sends changes."""
        return not self.is_self and announced_levels.is_too_old(self.level)

    @property
    def commit(self) -> str:
        return self.metadata.get(LABEL_COMMIT, "")

    @property
    def size_bytes(self) -> int:
        """The size of its disks, failed ones too; 0 if it is unknown, as with an S3 body store."""
        text = self.metadata.get(LABEL_SIZE, "")
        return int(text) if text.isdecimal() else 0

    @property
    def is_stopping(self) -> bool:
        """Whether it announced that it is about to stop; it still answers for a moment."""
        return LABEL_STOPPING in self.metadata

    @property
    def shown_state(self) -> NodeState:
        """The state for display: an active node that is about to stop is leaving."""
        is_leaving = self.is_stopping and self.state == NodeState.ACTIVE
        return NodeState.LEAVING if is_leaving else self.state

    @property
    def state_label(self) -> str:
        """The state in a word; `stopping` means that the node will be back."""
        return "stopping" if self.shown_state != self.state else self.state.value

    @property
    def is_counted(self) -> bool:
        """Whether majorities are counted over it.

        That is so for a member, and for one that was a member with another disk: until its new disk
        is filled it confirms nothing, but what its old disk confirmed must not be outvoted.
        """
        was_member = LABEL_COUNTED in self.metadata
        return self.lifecycle != Lifecycle.LEFT and (self.is_member or was_member)

    @property
    def waits_because(self) -> str:
        """Why it is not a member yet, in sentences; "" for a member."""
        if self.lifecycle not in NOT_ACTIVE_YET or self.has_all_writes:
            return ""
        if self.awaits is not None:
            return self.awaits.to_sentence()
        if self.lifecycle == Lifecycle.STARTING:
            return "It is looking for the other nodes."
        return "It is copying the data of the other nodes."

    @property
    def awaits(self) -> PendingSources | None:
        """The nodes that it waits for before it can join; None for none."""
        is_joining = self.lifecycle == Lifecycle.JOINING
        return (
            pending_sources_from_label(self.metadata.get(LABEL_AWAITS, "")) if is_joining else None
        )

    @property
    def has_all_writes(self) -> bool:
        """Whether it is a member that has all writes confirmed before it joined."""
        return self.is_member and LABEL_AWAITS not in self.metadata

    @property
    def is_routable(self) -> bool:
        """Whether requests may be sent to it now."""
        is_serving = self.lifecycle in {Lifecycle.ACTIVE, Lifecycle.LEAVING}
        stays = self.is_self or not self.is_stopping
        is_up = is_serving and stays and self.liveness == Liveness.ALIVE
        return self.is_member and is_up and not self.is_too_old


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterHealth:
    """Counts over the nodes that have not left."""

    total_nodes: int
    healthy_nodes: int
    failed_nodes: int


def health_of(nodes: Iterable[NodeInfo]) -> ClusterHealth:
    nodes = list(nodes)
    return ClusterHealth(
        total_nodes=len(nodes),
        healthy_nodes=sum(node.is_routable for node in nodes),
        failed_nodes=sum(node.state == NodeState.FAILED for node in nodes),
    )
