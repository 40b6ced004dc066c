"""The background tasks of this node or of another member, for the admin and REST."""

from dataclasses import asdict
from datetime import datetime
from typing import Any, get_type_hints

from cluster import selectors as cluster
from cluster.errors import PeerError
from cluster.peer.serving import Caller, serve
from cluster.relay import NodeUnavailable, NoSuchNode
from cluster.rpc import EMPTY, Endpoint, call, json_of
from rs3gw.common import identity, json_codec
from rs3gw.common.background_tasks import task_states
from rs3gw.common.background_tasks.task_states import TaskStatus


def _parse_task_status(row: dict[str, Any]) -> TaskStatus:
    values: dict[str, Any] = {}
    for name, hint in get_type_hints(TaskStatus).items():
        if hint == datetime | None:
            values[name] = None if row[name] is None else datetime.fromisoformat(row[name])
        else:
            values[name] = json_codec.decode(hint, row[name])
    return TaskStatus(**values)


#: Answers the list of this node's background tasks, as `GET /api/tasks` does.
TASKS = Endpoint(
    "GET",
    "/_cluster/tasks",
    request=EMPTY,
    answer=json_of(list[dict[str, Any]]).converted(
        lambda rows: list(map(_parse_task_status, rows)), lambda tasks: list(map(asdict, tasks))
    ),
    timeout_seconds=5.0,
)


@serve(TASKS)
def handle_tasks_request(caller: Caller, request: None) -> list[TaskStatus]:
    return task_states.local_statuses()


def tasks_of_node(node_id: str = "") -> list[TaskStatus]:
    """Return the tasks of a member; those of this node by default.

    Raises:
        NoSuchNode, NodeUnavailable: The node is no member, or does not report its tasks.
    """
    if node_id in ("", identity.load().node_id):
        return task_states.local_statuses()
    node = cluster.member(node_id)
    if node is None:
        raise NoSuchNode
    try:
        return call(node, TASKS, None)
    except PeerError as error:
        raise NodeUnavailable(
            f"{node_id} did not report its tasks. Check that it is running. {error.message}"
        ) from None


def is_worker_down(node_id: str) -> bool:
    """Return whether a member answers, and reports that nothing runs its scheduled tasks."""
    try:
        return task_states.is_scheduler_stopped(tasks_of_node(node_id))
    except NoSuchNode, NodeUnavailable:
        return False
