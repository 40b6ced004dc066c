"""Works out a node's settings from the choices, the present settings and the machine."""

import socket
from collections.abc import Mapping

from rs3gw.common.typed_values import TRUE_WORDS
from rs3gw.setup import host_network
from rs3gw.setup.core.choices import (
    DEFAULT_PORT,
    DEFAULT_REGION,
    Address,
    Choices,
    SetupError,
    name_after,
    refuse_change,
    region_for,
)
from rs3gw.setup.node_files import NodeFiles

NAME = "RS3GW_CLUSTER_NODE_ID"
ADVERTISED = "RS3GW_CLUSTER_ADVERTISE_ADDR"
_SOURCES_OF_CLUSTER_SECRET = ("RS3GW_CLUSTER_SECRET", "RS3GW_CLUSTER_SECRET_FILE")


def for_new_node(files: NodeFiles, choices: Choices, present: Mapping[str, str]) -> dict[str, str]:
    """Return the changes for a node without data. Settings that outlived its disk stay."""
    if choices.address or ADVERTISED not in present:
        addresses = _addresses(choices.address or Address(host_network.own_host(choices.token)), {})
    else:
        addresses = {}
    port = s3_port({**present, **addresses})
    host_name = name_after(socket.gethostname(), "" if port == DEFAULT_PORT else str(port))
    name = choices.name or present.get(NAME, host_name)
    usual_region = present.get("RS3GW_REGION", name if choices.mirror_token else DEFAULT_REGION)
    chosen = {"RS3GW_REGION": region_for(choices, "", usual_region), NAME: name, **addresses}
    given = {setting.removesuffix("_FILE") for setting in present}
    for setting, value in _defaults(files, choices, present).items():
        if setting.removesuffix("_FILE") not in given:
            chosen[setting] = value
    if choices.join_token:
        chosen["RS3GW_CLUSTER_SECRET"] = ""  # The region sends its own.
    return {**chosen, **_disks(choices, present), **choices.settings}


def for_existing_node(choices: Choices, present: Mapping[str, str], name: str) -> dict[str, str]:
    region_for(choices, present.get("RS3GW_REGION", DEFAULT_REGION), DEFAULT_REGION)
    refuse_change("name", name, choices.name)
    for setting in ("RS3GW_DATA_DIR", "RS3GW_DATABASE_URL", "RS3GW_DATABASE_URL_FILE"):
        if choices.settings.get(setting) not in (None, present.get(setting, "")):
            raise SetupError(
                f"With another {setting}, the node may not find its objects. Stop it, move its "
                "data, and change the setting in rs3gw.env."
            )
    addresses = _addresses(choices.address, present) if choices.address else {}
    return {**addresses, **_disks(choices, present), **choices.settings}


def missing_cluster_secret(
    files: NodeFiles, present: Mapping[str, str], changes: Mapping[str, str]
) -> dict[str, str]:
    """Return the setting for a new cluster secret, if the changes enable a cluster that has none.

    A standalone node that was restored or recovered has no cluster secret, and would not start with
    the cluster enabled.
    """
    was_on, is_on = (
        values.get("RS3GW_CLUSTER_ENABLED", "").lower() in TRUE_WORDS
        for values in (present, changes)
    )
    has_secret = any(map({**present, **changes}.get, _SOURCES_OF_CLUSTER_SECRET))
    if was_on or not is_on or has_secret:
        return {}
    return {"RS3GW_CLUSTER_SECRET_FILE": str(files.secret("cluster_secret"))}


def s3_port(values: Mapping[str, str]) -> int:
    return int(values.get("RS3GW_BIND_ADDR", "").rpartition(":")[2] or DEFAULT_PORT)


def _defaults(files: NodeFiles, choices: Choices, present: Mapping[str, str]) -> dict[str, str]:
    values = {
        "RS3GW_DATA_DIR": str(files.default_data_dir),
        "RS3GW_CLUSTER_ENABLED": "true",
        "RS3GW_CLUSTER_TLS": "auto",
        "RS3GW_METRICS_TOKEN_FILE": str(files.secret("metrics_token")),
    }
    # Without a token, a member that lost its disk must not become a new, empty region.
    if choices.mirror_token or not (choices.token or "RS3GW_CLUSTER_ENABLED" in present):
        values["RS3GW_CLUSTER_SECRET_FILE"] = str(files.secret("cluster_secret"))
    if files.is_service:
        values["RS3GW_LOG_FORMAT"] = "json"
    # Otherwise the node keeps its key beside its SQLite database.
    if files.is_service or any(name.startswith("RS3GW_DATABASE_URL") for name in choices.settings):
        values["RS3GW_SECRET_KEY_FILE"] = str(files.secret("secret_key"))
    return values


def _addresses(address: Address, present: Mapping[str, str]) -> dict[str, str]:
    """Return the settings of an address; `present` are those of a node that may be running."""
    host = host_network.bind_host(address.host)
    if present and address.port in (None, s3_port(present)):
        port = s3_port(present)
        if present.get(ADVERTISED, "").rpartition(":")[0] == address.host:
            return {}
    else:
        port = host_network.free_port(host, address.port)
    return {
        "RS3GW_BIND_ADDR": f"{host}:{port}",
        "RS3GW_CLUSTER_PORT": str(port + 1),
        ADVERTISED: f"{address.host}:{port + 1}",
    }


def _disks(choices: Choices, present: Mapping[str, str]) -> dict[str, str]:
    """Add disks and take none away: a disk must be drained first."""
    paths = map(str.strip, [*present.get("RS3GW_BODY_DIRS", "").split(","), *choices.disks])
    joined = ",".join(dict.fromkeys(filter(None, paths)))
    return {"RS3GW_BODY_DIRS": joined} if choices.disks else {}
