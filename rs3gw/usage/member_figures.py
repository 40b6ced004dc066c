"""Asks the members for their disk space and request rates, and keeps the answers in memory.

They are asked only while somebody reads the overview, the disks or the protection.
"""

import hashlib
import socket
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NotRequired, TypedDict

from django.conf import settings

from cluster import selectors as cluster
from cluster.core.node import Liveness, NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, json_of, start_calls
from cluster.services import disk_space
from replication.bodies.member_room import own_room
from rs3gw.common import clock, identity, process_state, shared_state
from rs3gw.storage.disks import disk_list
from rs3gw.storage.disks.shared_space import space_at
from rs3gw.usage import request_rates

REFRESH_SECONDS = 1.5
# A member whose last answer is older than this counts as silent.
FRESH_SECONDS = 8.0
FIRST_WAIT_SECONDS_MAX = 0.5
# A member that left the last request unanswered is not waited for within this time.
SILENT_SKIP_SECONDS = 60.0
_BOOT_ID = Path("/proc/sys/kernel/random/boot_id")


class DiskFigures(TypedDict):
    id: str
    free_bytes: int
    total_bytes: int
    room_bytes: NotRequired[int]


class NodeFigures(TypedDict):
    disk: DiskFigures | None
    requests_per_second: float
    client_errors_per_second: float
    errors_per_second: float


#: Answers the node's `disk` (`id`, `free_bytes`, `total_bytes`, `room_bytes`) and its S3 requests
#: and errors per second, for the overview.
FIGURES = Endpoint(
    "GET", "/_cluster/figures", request=EMPTY, answer=json_of(NodeFigures), timeout_seconds=5.0
)


@dataclass(frozen=True, slots=True)
class Answer:
    """A member's figures, and when they arrived by the monotonic clock."""

    figures: NodeFigures
    at: float

    @property
    def age_seconds(self) -> float:
        return max(0.0, clock.monotonic() - self.at)

    @property
    def is_fresh(self) -> bool:
        return self.age_seconds <= FRESH_SECONDS


class AnswerStore:
    """The last answer of each member, and when it was last asked."""

    def __init__(self) -> None:
        self._answers: dict[str, Answer] = {}
        self._asked_at: dict[str, float] = {}

    def claim(self, node_ids: Sequence[str], now: float) -> tuple[list[str], list[str]]:
        """Return the members to ask now, and those of them whose answer is worth waiting for."""
        due, awaited = [], []
        for node_id in node_ids:
            asked_at, answer = self._asked_at.get(node_id), self._answers.get(node_id)
            since = float("inf") if asked_at is None else now - asked_at
            has_answered = answer is not None and answer.at >= now - since
            is_fresh = answer is not None and now - answer.at < FRESH_SECONDS - REFRESH_SECONDS
            if since >= REFRESH_SECONDS:
                due.append(node_id)
                self._asked_at[node_id] = now
                if not is_fresh and (has_answered or since > SILENT_SKIP_SECONDS):
                    awaited.append(node_id)
        return due, awaited

    def save(self, node_id: str, answer: Answer) -> None:
        self._answers[node_id] = answer

    def read(self) -> dict[str, Answer]:
        return dict(self._answers)

    def clear(self) -> None:
        self._answers.clear()
        self._asked_at.clear()


_store = process_state.resettable(shared_state.in_supervisor(__name__, AnswerStore()))


def local_figures() -> NodeFigures:
    disk: DiskFigures | None = None
    if settings.RS3GW_BODY_STORE != "s3":
        free, total = disk_space.measure()
        disk = {"id": _disk_id(), "free_bytes": free, "total_bytes": total}
        disk["room_bytes"] = own_room().free_bytes
    rates = request_rates.recent_rates()
    return {
        "disk": disk,
        "requests_per_second": rates.requests_per_second,
        "client_errors_per_second": rates.client_errors_per_second,
        "errors_per_second": rates.errors_per_second,
    }


def _disk_id() -> str:
    """Identify the file systems of the bodies; containers of one host have the same boot id."""
    try:
        machine = _BOOT_ID.read_text(encoding="ascii")
    except OSError:
        machine = socket.gethostname()
    devices = sorted({disk.device for disk in disk_list.all_disks() if disk.is_working})
    device = ",".join(map(str, devices)) or space_at(settings.RS3GW_DATA_DIR).device
    return hashlib.sha256(f"{machine}/{device}".encode()).hexdigest()[:16]


@serve(FIGURES)
def handle_figures_request(_: Caller, __: None) -> NodeFigures:
    return local_figures()


def latest_peer_figures(peers: Sequence[NodeInfo]) -> dict[str, Answer]:
    """Return the last answers, and ask for new ones. Only a first reader waits, and briefly."""
    if not peers:
        return {}
    running = {peer.node_id: peer for peer in peers if peer.liveness != Liveness.FAILED}
    due, awaited = _store.claim(list(running), clock.monotonic())
    calls = start_calls(FIGURES, [(running[node_id], None) for node_id in due], on_answer=_save)
    if awaited := [node_id for node_id in awaited if running[node_id].liveness == Liveness.ALIVE]:
        calls.wait(
            until=lambda answers: answers.keys() >= set(awaited), seconds_max=FIRST_WAIT_SECONDS_MAX
        )
    return _store.read()


def known_disk_ids() -> dict[str, str]:
    """Return the file systems of this node, and of the members that have ever answered."""
    disks = {name: answer.figures["disk"] for name, answer in _store.read().items()}
    ids = {name: disk["id"] for name, disk in disks.items() if disk}
    return ids and {**ids, identity.load().node_id: _disk_id()}


def current_disk_ids() -> dict[str, str]:
    """Like `known_disk_ids`, after asking the present members."""
    peers = cluster.peers()
    latest_peer_figures(peers)
    members = {identity.load().node_id, *(peer.node_id for peer in peers)}
    return {node_id: name for node_id, name in known_disk_ids().items() if node_id in members}


def _save(node_id: str, figures: NodeFigures) -> None:
    _store.save(node_id, Answer(figures, clock.monotonic()))
