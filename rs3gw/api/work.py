"""`/api/work/`: all long-running jobs."""

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from cluster.relay.node_views import NodeOwnedView
from replication.models.jobs import JobOutcome
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Serializer, operation
from rs3gw.monitoring import running_work
from rs3gw.monitoring.running_work import WorkState


class WorkSerializer(Serializer):
    """A long-running job."""

    work_id = serializers.CharField(
        help_text="Such as copy-backfill:photos, which all nodes know, or this node's healing-3."
    )
    title = serializers.CharField()
    state = serializers.CharField(help_text=f"One of {', '.join(WorkState)}.")
    outcome = serializers.CharField(
        help_text=f"Empty until the state is done; then one of {', '.join(JobOutcome.values)}."
    )
    done = serializers.IntegerField()
    total = serializers.IntegerField(help_text="0 while the total is not known.")
    unit = serializers.CharField(help_text="Unit of done and total.")
    rate_per_second = serializers.FloatField()
    seconds_left = serializers.FloatField(allow_null=True)
    started_by = serializers.CharField(help_text="Empty if the job started automatically.")
    started_at = serializers.DateTimeField(allow_null=True)
    ended_at = serializers.DateTimeField(allow_null=True)
    failures = serializers.IntegerField()
    problem = serializers.CharField()
    actions = serializers.ListField(
        child=serializers.CharField(), help_text="Actions that are possible now."
    )


class WorkListView(NodeOwnedView):
    access = Access(read=ANY_LOGIN)

    @extend_schema(operation_id="work_list", responses=WorkSerializer(many=True))
    def get(self, request: Request) -> Response:
        """Return open jobs, then those that ended last."""
        return Response(
            WorkSerializer(
                [*running_work.unfinished_jobs(), *running_work.ended_jobs()], many=True
            ).data
        )


class WorkActionView(NodeOwnedView):
    # Each kind of work also needs its own permission.
    access = Access(change="replication.change_copyjob")

    @operation("work_steer", answer=WorkSerializer)
    def post(self, request: Request, work_id: str, action: str) -> object:
        """Run one of the job's `actions`: `pause`, `resume`, `finish` or `cancel`."""
        return running_work.apply_job_action(work_id, action, user=request.user)
