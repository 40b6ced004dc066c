"""Cluster settings of this node."""

import uuid
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache

from django.conf import settings
from django.core.signals import setting_changed
from django.dispatch import receiver

from cluster.core import announced_levels, disk_labels, tls_policy
from cluster.core.config import ClusterConfig, ReplicationMode
from cluster.core.node import (
    LABEL_AUTO_WEIGHT,
    LABEL_COMMIT,
    LABEL_DISKS,
    LABEL_DRIVES,
    LABEL_S3_PORT_URL,
    LABEL_SECRETS,
    LABEL_SET,
    LABEL_SETTINGS,
    LABEL_SIZE,
    LABEL_TLS,
    LABEL_WEIGHT,
)
from cluster.core.region_wide_settings import to_label
from cluster.request_signing import body_sha256
from rs3gw.common import identity, process_state
from rs3gw.common.build_info import commit
from rs3gw.common.crypto import secretbox
from rs3gw.common.environment import env, join_grant
from rs3gw.common.slots import Slot

CLUSTER_NAMESPACE = uuid.UUID("6f1c2f6e-5a0b-4a3e-9d1e-7f0f6f7f2b61")
LOOPBACK_HOSTS = frozenset({"127.0.0.1", "localhost", "[::1]"})
# Variables that decide how many disks hold a write, with the names of their settings.
SHARED_SETTINGS = {
    "RS3GW_REPLICATION_MODE": "RS3GW_REPLICATION_MODE",
    "RS3GW_REPLICATION_FACTOR": "RS3GW_REPLICATION_FACTOR",
    "RS3GW_INLINE_BODY_MAX": "RS3GW_INLINE_BODY_MAX_BYTES",
    "RS3GW_REBUILD_AFTER_SECONDS": "RS3GW_REBUILD_AFTER_SECONDS",
}
UNSPECIFIED_HOSTS = frozenset({"0.0.0.0", "[::]", ""})  # noqa: S104  (compared, not bound)

WRITE_MODES = {mode.value: mode for mode in ReplicationMode}


def default_write_mode() -> ReplicationMode:
    """Return the write mode of buckets that set none."""
    return WRITE_MODES[settings.RS3GW_REPLICATION_MODE]


@lru_cache(maxsize=1)
def cluster_config() -> ClusterConfig:
    return ClusterConfig(
        node_id=identity.load().node_id,
        advertise_addr=settings.RS3GW_CLUSTER_ADVERTISE_ADDR,
        bind_addr=settings.RS3GW_CLUSTER_BIND_ADDR,
        seed_nodes=settings.RS3GW_CLUSTER_SEED_NODES,
        replication_mode=ReplicationMode(settings.RS3GW_REPLICATION_MODE),
        replication_factor=settings.RS3GW_REPLICATION_FACTOR,
        heartbeat_interval=settings.RS3GW_HEARTBEAT_INTERVAL,
        heartbeat_timeout=settings.RS3GW_HEARTBEAT_TIMEOUT,
        gossip_interval=settings.RS3GW_GOSSIP_INTERVAL,
    )


@lru_cache(maxsize=1)
def cluster_id() -> str:
    return cluster_id_of(settings.RS3GW_CLUSTER_SECRET, settings.RS3GW_REGION)


def cluster_id_of(secret: str, region: str) -> str:
    """Return the id of a cluster.

    It is derived from secret and region, so a wrong seed address can never merge two clusters.
    """
    secret_digest = body_sha256(secret.encode())
    return str(uuid.uuid5(CLUSTER_NAMESPACE, f"{secret_digest}/{region}"))


def host_of(address: str) -> str:
    return address.rpartition(":")[0]


def remote_seed_hosts(advertised: str, seeds: Iterable[str]) -> list[str]:
    """Return the hosts of the seeds on other machines, if `advertised` is a loopback address."""
    if host_of(advertised) not in LOOPBACK_HOSTS:
        return []
    return sorted({host_of(seed) for seed in seeds} - LOOPBACK_HOSTS)


def is_enabled() -> bool:
    return bool(settings.RS3GW_CLUSTER_ENABLED)


def s3_url() -> str:
    return str(settings.RS3GW_PUBLIC_URL).rstrip("/") or _s3_port_url()


def _s3_port_url() -> str:
    host, _, port = settings.RS3GW_BIND_ADDR.rpartition(":")
    if host in UNSPECIFIED_HOSTS:
        host = settings.RS3GW_CLUSTER_ADVERTISE_ADDR.rpartition(":")[0]
    scheme = "https" if settings.RS3GW_TLS_CERT else "http"
    return f"{scheme}://{host}:{port}"


def shared_settings() -> dict[str, str]:
    """Return the settings that all nodes of a region must share, as in their environment."""
    values = {name: getattr(settings, attribute) for name, attribute in SHARED_SETTINGS.items()}
    return {name: str(value).removesuffix(".0") for name, value in values.items()}


# Below the highest weight that placement accepts.
CAPACITY_WEIGHT_MAX = 999.0
# The size of the node's disks.
capacity_bytes: Slot[[], int] = Slot()
# Returns the capacity of each disk that can fail on its own; negative for a disk that has failed.
disk_sizes: Slot[[], list[int]] = Slot()
# Returns the label that names the machine and the drives of this node; see `drive_labels`.
drives_label: Slot[[], str] = Slot()


def size_bytes() -> int:
    return 0 if settings.RS3GW_BODY_STORE == "s3" else capacity_bytes()


def disks_label() -> str:
    return "" if settings.RS3GW_BODY_STORE == "s3" else disk_labels.to_label(disk_sizes())


def weight_label() -> str:
    """Return the weight; `auto` is the capacity in TB, in two digits so that it rarely changes."""
    weight = settings.RS3GW_NODE_WEIGHT
    if weight is None:
        weight = min(CAPACITY_WEIGHT_MAX, float(f"{capacity_bytes() / 10**12:.2g}"))
    return f"{weight:g}"


def configured_labels() -> Mapping[str, str]:
    labels = {"zone": settings.RS3GW_ZONE} if settings.RS3GW_ZONE else {}
    if settings.RS3GW_NODE_WEIGHT != 1.0 or env.is_set("RS3GW_NODE_WEIGHT"):
        labels[LABEL_WEIGHT] = weight_label()
    if settings.RS3GW_NODE_WEIGHT is None:
        labels[LABEL_AUTO_WEIGHT] = LABEL_SET
    if is_enabled():
        labels[LABEL_SIZE] = str(size_bytes())
        labels[LABEL_DISKS] = disks_label()
        labels[LABEL_DRIVES] = drives_label()
        if settings.RS3GW_PUBLIC_URL:
            labels[LABEL_S3_PORT_URL] = _s3_port_url()
    if settings.RS3GW_CLUSTER_TLS != "off":
        labels[LABEL_TLS] = settings.RS3GW_CLUSTER_TLS
    if keys.label:
        labels[LABEL_SECRETS] = keys.label
    labels |= announced_levels.own_labels()
    if commit():
        labels[LABEL_COMMIT] = commit()
    labels[LABEL_SETTINGS] = to_label(shared_settings())
    return labels


class _SigningKeys:
    """The signing secrets, as cached in this process."""

    def __init__(self) -> None:
        self.forget()

    def forget(self) -> None:
        self._signing = ""
        self._accepted: tuple[str, ...] = ()
        self.ended: tuple[str, ...] = ()
        self.label = ""

    def learn(
        self, signing: str, *, accepted: Iterable[str], ended: Iterable[str], label: str
    ) -> None:
        """Store the secrets from the table; `label` is what this node reports about them."""
        self._signing, self._accepted = signing, tuple(accepted)
        self.ended, self.label = tuple(ended), label

    def signing(self) -> str:
        return self._signing or initial_signing_key()

    def accepted(self) -> Sequence[str]:
        return self._accepted or (initial_signing_key(),)


keys = _SigningKeys()


@lru_cache(maxsize=1)
def initial_signing_key() -> str:
    """Return the secret with which this node signs before it knows of any rotation.

    That is the cluster secret or, for a node that joined with a token, what the region used then.
    """
    secret = str(settings.RS3GW_CLUSTER_SECRET)
    granted = join_grant.load(settings.RS3GW_DATA_DIR)
    if granted is None or granted.cluster_id != cluster_id():
        return secret
    return granted.signing_secret(*secretbox.node_secrets()) or secret


class _PeerTls:
    """The RS3GW_CLUSTER_TLS of the other members, as this process last read them."""

    modes: frozenset[str] = frozenset()


peer_tls = _PeerTls()


def plain_to_members() -> tls_policy.Plain:
    """Return what `auto` allows. Threads that call peers must not need the database for it."""
    if settings.RS3GW_CLUSTER_TLS != tls_policy.TlsMode.AUTO:
        return tls_policy.Plain.ALLOWED
    return tls_policy.plain_to_members(settings.RS3GW_CLUSTER_TLS, peer_tls.modes)


class _Epoch:
    """The membership epoch as this process last read it."""

    known = 0


epoch = _Epoch()


@process_state.on_reset
def _reset_membership() -> None:
    peer_tls.modes = frozenset()
    epoch.known = 0


@receiver(setting_changed)
@process_state.on_reset
def clear_cache(**_: object) -> None:
    cluster_config.cache_clear()
    cluster_id.cache_clear()
    initial_signing_key.cache_clear()
    keys.forget()
