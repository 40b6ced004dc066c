"""REST API for fail-overs and drills."""

from dataclasses import asdict
from typing import Any

from rest_framework import serializers
from rest_framework.exceptions import NotFound
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.regions.failover import drills, operator_steps, report_exchange, takeover_plan
from replication.regions.failover.core import HOLD_SECONDS, HOLD_SECONDS_MAX, Decision
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path

serializer_of(Decision, "FailoverDecision")
serializer_of(
    takeover_plan.FailoverBucket,
    missing_changes="Writes and deletes that the other region had not sent at its last report.",
    seconds_at_risk=(
        "Writes that the other region accepted in this many final seconds may be missing here."
    ),
    estimated_changes=(
        "Estimated changes in the other region since its last report, at its last known rate."
    ),
    unsent_changes="Changes of this region that the other one lacks.",
    conflicts="Concurrent writes of a key since the last fail-over.",
    unfit="Why the bucket cannot fail over.",
    is_left_out="Whether it was deleted or has another owner; the others fail over without it.",
    is_mirrored="Whether it is part of the mirror, which fails over as a whole.",
    is_partial_here="Whether the rules of the other region leave out objects.",
    is_partial_there="Whether the rules of this region leave out objects.",
    blocker="Why only a forced fail-over is possible now.",
)
PlanSerializer = serializer_of(
    takeover_plan.FailoverPlan,
    mirror="The totals and the main region of the mirror with that region, if there is one.",
    absent_buckets="Buckets of the other region that this one would not have; at most 200 names.",
    absent_count="The number of these buckets.",
    buckets_without_remote_copy="Buckets of this region that the other one would not have.",
    conflicts="Warnings that two regions are the main region of the same buckets.",
    other_page_url="The fail-over page of the other region.",
)
DrillSerializer = serializer_of(
    drills.Drill,
    state="running, passed, failed or stopped.",
    rpo_seconds="Age of the oldest write that the other region lacked at the fail-over.",
    rto_seconds="Time from the fail-over command until the first write in the new main region.",
    return_seconds="Time without writes during the planned switch back.",
)


class OtherRegionSerializer(Serializer):
    """The region that a fail-over or drill is with."""

    other_region = serializers.CharField(
        default="",
        allow_blank=True,
        help_text="Required if fail-over is agreed with several regions.",
    )

    def validate_other_region(self, name: str) -> str:
        return report_exchange.require_partner(name)


class NamesField(serializers.ListField):
    def to_internal_value(self, data: Any) -> list[Any]:
        # The command line sends `a,b`.
        texts = super().to_internal_value([data] if isinstance(data, str) else data)
        return [name.strip() for text in texts for name in text.split(",")]


class PlanQuerySerializer(OtherRegionSerializer):
    """Which buckets to show."""

    buckets = NamesField(child=serializers.CharField(), default=list, help_text="Default: all.")
    uses_last_report = serializers.BooleanField(
        default=False, help_text="Do not ask the other region for a new report."
    )


class DrillsQuerySerializer(Serializer):
    """Which drills to list."""

    other_region = serializers.CharField(default="", help_text="Only drills with this region.")


class PromotionSerializer(OtherRegionSerializer):
    """The order to make a region the main region."""

    region = serializers.CharField(help_text="The new main region: the region of this node.")
    buckets = NamesField(
        child=serializers.CharField(), required=False, allow_empty=False, help_text="Default: all."
    )
    force = serializers.BooleanField(default=False, help_text="Switch at once and accept the loss.")
    hold_seconds = serializers.IntegerField(
        default=HOLD_SECONDS,
        min_value=1,
        max_value=HOLD_SECONDS_MAX,
        help_text="A planned fail-over is cancelled if it has to refuse writes for longer.",
    )


class DrillScheduleSerializer(OtherRegionSerializer):
    """How often a drill runs, and the RPO and RTO above which it fails; 0 for none."""

    interval_seconds = serializers.IntegerField()
    rpo_seconds = serializers.IntegerField(default=0)
    rto_seconds = serializers.IntegerField(default=0)


class DrillsSerializer(Serializer):
    """The reports of the latest drills, the newest first."""

    drills = DrillSerializer(many=True)


class PlanView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("failover_plan", query=PlanQuerySerializer, answer=PlanSerializer)
    def get(self, request: Request, data: Data) -> object:
        """Show the main region of each bucket, and what a fail-over to this region would lose."""
        asks = not data["uses_last_report"]
        return takeover_plan.build_plan(data["other_region"], data["buckets"], asks=asks)


class PromoteView(APIView):
    access = Access(change="replication.change_replicationregion")

    @operation("failover_promote", body=PromotionSerializer, answer=PlanSerializer, status=202)
    def post(self, request: Request, data: Data) -> object:
        """Make this region the main region."""
        operator_steps.require_local_region(data.pop("region"))
        other = data.pop("other_region")
        operator_steps.promote(other, **data, author=request.user.get_username())
        return takeover_plan.build_plan(other, asks=False)


def _step_view(name: str) -> type[APIView]:
    # Comparing only starts a job; the other steps decide which region takes writes.
    model = "copyjob" if name == "compare" else "replicationregion"

    class StepView(APIView):
        __doc__ = operator_steps.STEPS[name].__doc__
        access = Access(change=f"replication.change_{model}")

        @operation(
            f"failover_{name.replace('-', '_')}", body=OtherRegionSerializer, answer=PlanSerializer
        )
        def post(self, request: Request, data: Data) -> object:
            operator_steps.STEPS[name](data["other_region"], author=request.user.get_username())
            return takeover_plan.build_plan(data["other_region"], asks=False)

    return StepView


class DrillsView(APIView):
    access = Access(read=ANY_LOGIN, change="replication.change_copyjob")

    @operation("drills_list", query=DrillsQuerySerializer, answer=DrillsSerializer)
    def get(self, request: Request, data: Data) -> object:
        """List the reports of drills."""
        return {"drills": drills.history(data["other_region"])}

    @operation("drills_start", body=OtherRegionSerializer, answer=DrillSerializer, status=202)
    def post(self, request: Request, data: Data) -> object:
        """Practise a fail-over and the way back with a bucket of the drill's own."""
        return drills.start(data["other_region"], author=request.user.get_username())


class DrillView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("drills_show", answer=DrillSerializer)
    def get(self, request: Request, name: str) -> object:
        """Return the report of a drill."""
        if drill := drills.find(name):
            return drill
        raise NotFound("There is no such drill.")


class StopDrillView(APIView):
    access = Access(change="replication.change_copyjob")

    @operation("drills_stop", body=OtherRegionSerializer, answer=DrillSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Stop the drill that is running."""
        return drills.stop(data["other_region"], author=request.user.get_username())


class ScheduleView(APIView):
    access = Access(read=ANY_LOGIN, change="replication.change_copyjob")

    @operation("drills_schedule", query=OtherRegionSerializer, answer=DrillScheduleSerializer)
    def get(self, request: Request, data: Data) -> object:
        """Return the schedule of drills."""
        return data | asdict(drills.schedules().get(data["other_region"], drills.DrillSchedule()))

    @operation("drills_set_schedule", body=DrillScheduleSerializer, answer=DrillScheduleSerializer)
    def put(self, request: Request, data: Data) -> object:
        """Set the schedule of drills."""
        other, author = data.pop("other_region"), request.user.get_username()
        drills.save_schedule(other, drills.DrillSchedule(**data), author=author)
        return data | {"other_region": other}


urlpatterns = [
    api_path("failover", PlanView.as_view(), name="failover"),
    api_path("failover/promote", PromoteView.as_view(), name="failover-promote"),
    *(
        api_path(f"failover/{name}", _step_view(name).as_view(), name=f"failover-{name}")
        for name in operator_steps.STEPS
    ),
    api_path("drills", DrillsView.as_view(), name="drills"),
    api_path("drills/stop", StopDrillView.as_view(), name="drills-stop"),
    api_path("drills/schedule", ScheduleView.as_view(), name="drills-schedule"),
    api_path("drills/<str:name>", DrillView.as_view(), name="drill"),
]
