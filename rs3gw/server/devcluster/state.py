"""The state file of a development cluster, and what its processes are doing."""

import json
import os
from pathlib import Path
from typing import Any

from rs3gw.common.environment.broker_url import socket_path
from rs3gw.common.private_file import write_durably

FILE_NAME = "devcluster.json"
State = dict[str, Any]
Node = dict[str, Any]


class DevClusterError(RuntimeError):
    """A development cluster cannot be planned or started; the message says why."""


class NoClusterError(DevClusterError):
    """There is no development cluster in the directory."""


def load(directory: Path) -> State:
    """Return the state of the cluster in a directory, which may have been moved or copied.

    PIDs that now belong to other programs, as after a reboot, are left out.
    """
    try:
        text = (directory / FILE_NAME).read_text()
    except FileNotFoundError:
        raise NoClusterError(f"{directory} holds no development cluster") from None
    state: State = json.loads(text)
    former = Path(state["nodes"][0]["data_dir"]).parent
    if former != directory:
        state = json.loads(text.replace(_escaped(former), _escaped(directory)))
    for node in state["nodes"]:
        pids = node["pids"].items()
        node["pids"] = {name: pid for name, pid in pids if _belongs_to(pid, node["data_dir"])}
    return state


def _escaped(directory: Path) -> str:
    return json.dumps(f"{directory}/")[1:-1]


def _belongs_to(pid: int, data_dir: str) -> bool:
    """Return whether a process was started for a node's data directory."""
    try:
        contents = [Path(f"/proc/{pid}/{name}").read_bytes() for name in ("environ", "cmdline")]
    except OSError:
        return False
    args = b"\0".join(contents).split(b"\0")
    # How web and worker, the broker, and PostgreSQL name the directory.
    marks = (f"RS3GW_DATA_DIR={data_dir}", str(socket_path(Path(data_dir))), f"{data_dir}/postgres")
    return any(arg.strip().endswith(os.fsencode(mark)) for arg in args for mark in marks)


def save(directory: Path, state: State) -> None:
    """Write the state; only its owner may read it, because it has the demo's credentials."""
    write_durably(directory / FILE_NAME, json.dumps(state, indent=1))


def first_nodes(state: State) -> list[Node]:
    """Return the first node of each region."""
    by_region: dict[str, Node] = {}
    for node in state["nodes"]:
        by_region.setdefault(node["region"], node)
    return list(by_region.values())


def process_state(pid: int) -> str:
    """Return the kernel's letter for a process, "" when it is gone or a zombie."""
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError:
        return ""
    letter = text.rpartition(")")[2].split()[0]
    return "" if letter in "ZX" else letter


def commands_of(node: Node) -> dict[str, tuple[str, ...]]:
    """Return the commands that run a node, by the names of their processes."""
    if node.get("has_child_worker"):
        return {"web": ("serve", "--init", "--worker")}
    return {"web": ("serve", "--init"), "worker": ("worker",)}


def node_state(node: Node) -> str:
    """Return `running`, `degraded`, `paused` or `stopped`."""
    letters = [process_state(node["pids"].get(name, 0)) for name in commands_of(node)]
    if not any(letters):
        return "stopped"
    if all(letter == "T" for letter in letters if letter):
        return "paused"
    return "running" if all(letters) else "degraded"


def broker_pid(data_dir: str) -> int:
    """Return the embedded broker's process, 0 when there is none."""
    try:
        pid = int((Path(data_dir) / "run" / "broker.pid").read_text())
    except OSError, ValueError:
        return 0
    return pid if process_state(pid) and _belongs_to(pid, data_dir) else 0
