"""Plans the nodes, ports and environments of a development cluster."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from rs3gw.server.devcluster.dev_authority import files_in
from rs3gw.server.devcluster.state import DevClusterError, Node

PORTS_PER_NODE = 10
HOST = "127.0.0.1"
_TOPOLOGY = re.compile(r"([a-z0-9][a-z0-9-]*):([1-9]\d?)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Options:
    """The options of `devcluster up`."""

    topology: Sequence[tuple[str, int]]
    base_port: int
    mode: str
    replication_factor: int
    database: str
    is_tls: bool = False
    disks: int = 0
    has_child_workers: bool = False


def parse_topology(text: str) -> list[tuple[str, int]]:
    """Return (region, nodes) for each part of a text such as `us-east-1:3,eu-west-1:1`."""
    regions = []
    for piece in text.split(","):
        match = _TOPOLOGY.fullmatch(piece.strip())
        if not match:
            raise DevClusterError(f"{piece!r} is not <region>:<nodes>, such as us-east-1:3")
        regions.append((match[1], int(match[2])))
    if len({region for region, _ in regions}) != len(regions):
        raise DevClusterError("name each region only once")
    return regions


def plan_nodes(options: Options, directory: Path) -> list[Node]:
    """Return the nodes as the state file has them, without environments."""
    scheme = "https" if options.is_tls else "http"
    nodes: list[Node] = []
    for region, count in options.topology:
        for number in range(1, count + 1):
            port = options.base_port + PORTS_PER_NODE * len(nodes)
            node_id = f"{region}-{number}"
            node = {
                "node_id": node_id,
                "region": region,
                "s3_port": port,
                "cluster_port": port + 1,
                "data_dir": str(directory / node_id),
                "is_tls": options.is_tls,
                "has_child_worker": options.has_child_workers,
                "s3_url": f"{scheme}://{HOST}:{port}",
                "cluster_url": f"{scheme}://{HOST}:{port + 1}",
                "admin_url": f"{scheme}://{HOST}:{port}/admin/",
                "pids": {},
            }
            nodes.append(node)
    if nodes[-1]["cluster_port"] > 65_535:
        raise DevClusterError("the ports exceed 65535: choose a lower --base-port")
    return nodes


def environment(
    node: Node, nodes: Sequence[Node], options: Options, secrets_dir: Path
) -> dict[str, str]:
    """Return the RS3GW_* variables of a node."""
    peers = [other for other in nodes if other["region"] == node["region"] and other is not node]
    seeds = [f"{HOST}:{peer['cluster_port']}" for peer in peers]
    certificate = files_in(secrets_dir)
    tls = {
        "RS3GW_TLS_CERT": str(certificate.cert),
        "RS3GW_TLS_KEY": str(certificate.key),
        "RS3GW_CLUSTER_TLS": "require",
        "RS3GW_CLUSTER_TLS_DIR": str(secrets_dir / node["node_id"]),
        "RS3GW_REGION_CA": str(certificate.ca),
    }
    disks = [f"{node['data_dir']}-disks/{number + 1}" for number in range(options.disks)]
    return {
        **(tls if node["is_tls"] else {}),
        **({"RS3GW_BODY_DIRS": ",".join(disks)} if disks else {}),
        "RS3GW_DATA_DIR": node["data_dir"],
        "RS3GW_BIND_ADDR": f"{HOST}:{node['s3_port']}",
        "RS3GW_REGION": node["region"],
        "RS3GW_CLUSTER_ENABLED": "true",
        "RS3GW_CLUSTER_NODE_ID": node["node_id"],
        "RS3GW_CLUSTER_ADVERTISE_ADDR": f"{HOST}:{node['cluster_port']}",
        "RS3GW_CLUSTER_PORT": str(node["cluster_port"]),
        "RS3GW_CLUSTER_SEED_NODES": ",".join(seeds),
        "RS3GW_REPLICATION_MODE": options.mode,
        # S3 endpoints that are tested with a development cluster run on this machine too.
        "RS3GW_LOCAL_TARGETS": "loopback",
        "RS3GW_REPLICATION_FACTOR": str(options.replication_factor),
        "RS3GW_SECRET_KEY_FILE": str(secrets_dir / f"{node['node_id']}.key"),
        "RS3GW_CLUSTER_SECRET_FILE": str(secrets_dir / f"{node['region']}.cluster"),
    }
