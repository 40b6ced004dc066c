"""`/api/tasks`: the background tasks of a node."""

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.relay.node_views import NodeOwnedView
from rs3gw.common.background_tasks.task_states import TaskState, TaskStatus
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import serializer_of
from rs3gw.monitoring import task_list

TaskSerializer = serializer_of(
    TaskStatus,
    "Task",
    state=f"One of {', '.join(TaskState)}.",
    queue="Empty for work that has its own threads.",
    interval_seconds="Null if the task runs on demand.",
    hangs_after_seconds="A longer run is reported as hanging.",
    running_seconds="Age of the oldest run in progress.",
    last_run_at="Start of the last run that has ended.",
    runs="Runs that have ended since the processes of the node started.",
    last_error="The last error, without secrets. It stays after later runs have succeeded.",
)


class TaskListView(NodeOwnedView):
    access = Access(read="cluster.view_node")

    @extend_schema(
        operation_id="tasks_list",
        responses=TaskSerializer(many=True),
    )
    def get(self, request: Request) -> Response:
        """Return each background task with its interval, last run, duration and error."""
        tasks = task_list.tasks_of_node()
        return Response(TaskSerializer(tasks, many=True).data)
