"""Asks the members for their disk space and request rates, and keeps the answers in memory.

They are asked only while somebody reads the overview or the room left.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import NotRequired, TypedDict

from django.conf import settings

from cluster.core import drive_labels
from cluster.core.node import Liveness, NodeInfo
from cluster.peer.serving import Caller, serve
from cluster.rpc import EMPTY, Endpoint, json_of, start_calls
from cluster.services import disk_space
from replication.repair.core.room_answer import FileSystemSpace
from rs3gw.bodies.member_room import own_room, room_on_all
from rs3gw.common import clock, process_state, shared_state
from rs3gw.storage.core.disk_states import DiskUse, by_drive, space_of
from rs3gw.storage.disks import disk_list
from rs3gw.usage import request_rates

REFRESH_SECONDS = 1.5
# A member whose last answer is older than this counts as silent.
FRESH_SECONDS = 8.0
FIRST_WAIT_SECONDS_MAX = 0.5
# A member that left the last request unanswered is not waited for within this time.
SILENT_SKIP_SECONDS = 60.0


class SpaceFigures(TypedDict):
    free_bytes: int
    total_bytes: int
    room_bytes: NotRequired[int]
    file_systems: NotRequired[list[FileSystemSpace]]


class DiskFigures(SpaceFigures):
    # Always empty. A node of 0.6.0 refuses an answer without it.
    id: NotRequired[str]


class NodeFigures(TypedDict):
    disk: DiskFigures | None
    requests_per_second: float
    client_errors_per_second: float
    errors_per_second: float


#: Answers the node's `disk` (an empty `id`, `free_bytes`, `total_bytes`, `room_bytes`, and the
#: same for each of its `file_systems`) and its S3 requests and errors per second.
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
        self._awaited_until: dict[str, float] = {}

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
                    self._awaited_until[node_id] = now + FIRST_WAIT_SECONDS_MAX
            elif not is_fresh and now < self._awaited_until.get(node_id, now):
                # Another reader is still waiting. This one must not take the member for silent.
                due.append(node_id)
                awaited.append(node_id)
        return due, awaited

    def save(self, node_id: str, answer: Answer) -> None:
        self._answers[node_id] = answer

    def read(self) -> dict[str, Answer]:
        return dict(self._answers)

    def clear(self) -> None:
        self._answers.clear()
        self._asked_at.clear()
        self._awaited_until.clear()


_store = process_state.resettable(shared_state.in_supervisor(__name__, AnswerStore()))


def local_figures() -> NodeFigures:
    space, rates = local_space(), request_rates.recent_rates()
    return {
        "disk": None if space is None else {**space, "id": ""},
        "requests_per_second": rates.requests_per_second,
        "client_errors_per_second": rates.client_errors_per_second,
        "errors_per_second": rates.errors_per_second,
    }


def local_space() -> SpaceFigures | None:
    """Return the space of this node; None if it keeps its objects at an S3 endpoint."""
    if settings.RS3GW_BODY_STORE == "s3":
        return None
    free_bytes, total_bytes = disk_space.measure()
    return {
        "free_bytes": free_bytes,
        "total_bytes": total_bytes,
        "room_bytes": own_room().free_bytes,
        "file_systems": list(_local_file_systems()),
    }


def _local_file_systems() -> Iterator[FileSystemSpace]:
    """Yield the space of each file system in use; those on one drive share their `disk` number."""
    in_use = [
        disk for disk in disk_list.all_disks() if disk.is_working and disk.use == DiskUse.IN_USE
    ]
    for number, group in enumerate(by_drive(sorted(in_use, key=lambda disk: disk.free_bytes))):
        for device in sorted({disk.device for disk in group}):
            folders = [disk for disk in group if disk.device == device]
            free_bytes, total_bytes = space_of(folders)
            yield {
                "name": drive_labels.file_system_name(device),
                "disk": number,
                "free_bytes": free_bytes,
                "total_bytes": total_bytes,
                "room_bytes": room_on_all(folders).free_bytes,
            }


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


def known_peer_figures() -> dict[str, Answer]:
    """Return the last answers without asking for new ones."""
    return _store.read()


def _save(node_id: str, figures: NodeFigures) -> None:
    _store.save(node_id, Answer(figures, clock.monotonic()))
