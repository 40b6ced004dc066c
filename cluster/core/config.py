"""The configuration of a node's cluster. Every field is checked when it is created."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from enum import StrEnum

from rs3gw.common.errors import Rs3gwError

NODE_ID = re.compile(r"[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?")
ADDRESS = re.compile(r"(\[[0-9a-fA-F:.]+\]|[^\s:/,\[\]]+):(\d{1,5})")
PORT_MAX = 65_535


class ReplicationMode(StrEnum):
    """Which nodes must confirm a write before the client is answered."""

    SYNCHRONOUS = "sync"
    ASYNCHRONOUS = "async"
    QUORUM = "quorum"


class ConfigError(Rs3gwError):
    """A cluster configuration is invalid."""

    code = "BadClusterConfig"


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterConfig:
    """Cluster settings of one node.

    Attributes:
        advertise_addr: `host:port` where the other nodes reach this one.
        bind_addr: `host:port` that the cluster port listens on.
        seed_nodes: Addresses that are contacted first; this node's own may be among them.
        replication_mode: Which nodes must confirm a write, unless its bucket says otherwise.
        replication_factor: Copies of each object; 0 for one on every member.
        heartbeat_timeout: Silence after which a peer counts as failed.
    """

    node_id: str
    advertise_addr: str
    bind_addr: str
    seed_nodes: Sequence[str] = ()
    replication_mode: ReplicationMode = ReplicationMode.ASYNCHRONOUS
    replication_factor: int = 2
    heartbeat_interval: timedelta = timedelta(seconds=5)
    heartbeat_timeout: timedelta = timedelta(seconds=15)
    gossip_interval: timedelta = timedelta(seconds=1)

    def __post_init__(self) -> None:
        object.__setattr__(self, "seed_nodes", tuple(self.seed_nodes))
        object.__setattr__(self, "replication_mode", ReplicationMode(self.replication_mode))
        if not NODE_ID.fullmatch(self.node_id):
            raise ConfigError(
                f"node_id {self.node_id!r}: use 1 to 63 lower-case letters, digits, dots or hyphens"
            )
        _require_address("advertise_addr", self.advertise_addr)
        _require_address("bind_addr", self.bind_addr)
        for seed in self.seed_nodes:
            _require_address("seed_nodes", seed)
        if self.replication_factor < 0:
            raise ConfigError("replication_factor must be 0 (all members) or more")
        for name in ("heartbeat_interval", "gossip_interval"):
            if getattr(self, name) <= timedelta(0):
                raise ConfigError(f"{name} must be longer than zero")
        if self.heartbeat_timeout < 2 * self.heartbeat_interval:
            raise ConfigError(
                "heartbeat_timeout must be at least twice heartbeat_interval, or one lost "
                "heartbeat marks a node as failed"
            )

    def other_seeds(self) -> tuple[str, ...]:
        return tuple(dict.fromkeys(s for s in self.seed_nodes if s != self.advertise_addr))


def _require_address(name: str, value: str) -> None:
    match = ADDRESS.fullmatch(value)
    if match is None or not 0 < int(match[2]) <= PORT_MAX:
        raise ConfigError(f"{name} {value!r}: it must be host:port")
