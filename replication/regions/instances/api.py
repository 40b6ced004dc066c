"""`/api/instances`."""

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.regions.instances import choosing, instance_reports
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.common.rest.api_paths import api_path

VIEW = "replication.view_replicationregion"
CHOOSE = "replication.change_replicationregion"

serializer_of(
    instance_reports.RegionInstance,
    instance="Its name; `first` if the region was never restored.",
    state="`own`, `followed`, `doubted` or `given_up`. The last two are refused.",
    address="The cluster address of one of its nodes, or else that node's name.",
    restored_at="When a person confirmed its restore.",
    met_at="Since when it is refused.",
    effect="What choosing it does; empty if there is nothing to choose.",
)
InstancesSerializer = serializer_of(instance_reports.Instances)
ChoiceSerializer = serializer_of(
    choosing.InstanceChoice, command="To run at the chosen instance; empty if none is needed."
)


class ChooseInstanceSerializer(Serializer):
    """The instance with which a region goes on."""

    region = serializers.CharField(max_length=64, help_text="The region that runs twice.")
    instance = serializers.CharField(max_length=64, help_text="The instance's name, as listed.")


class InstancesView(APIView):
    access = Access(read=VIEW)

    @operation("instances", answer=InstancesSerializer)
    def get(self, request: Request) -> instance_reports.Instances:
        """List the instances of this region and of the paired ones."""
        return instance_reports.report()


class ChooseInstanceView(APIView):
    access = Access(change=CHOOSE)

    @operation("instances_choose", body=ChooseInstanceSerializer, answer=ChoiceSerializer)
    def post(self, request: Request, data: Data) -> choosing.InstanceChoice:
        """Go on with one instance of a region. The others are refused, and keep their data."""
        return choosing.choose(**data, author=request.user.get_username())


urlpatterns = [
    api_path("instances", InstancesView.as_view(), "instances"),
    api_path("instances/choose", ChooseInstanceView.as_view(), "instances-choose"),
]
