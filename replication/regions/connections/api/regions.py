"""Remote regions by REST: other rs3gw regions, and S3 endpoints of any provider."""

from typing import Any

from django.forms import model_to_dict
from django.shortcuts import get_object_or_404
from drf_spectacular.utils import extend_schema, extend_schema_field
from rest_framework import serializers, status
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from replication.core.pause import REASON_CHARS_MAX
from replication.core.region import node_address_problem
from replication.log.api.viewsets import NamedViewSet
from replication.models import Addressing, RegionKind, RegionTest, ReplicationRegion
from replication.regions.connections import connecting, region_writes
from replication.regions.connections.connecting import overall_verdict, run_region_test
from replication.regions.connections.region_writes import (
    PAIRING_KEY_BYTES,
    S3Options,
    new_pairing_key,
)
from replication.regions.core.node_addresses import NodeAddress
from replication.regions.core.pairing_tokens import TOKEN_CHARS_MAX
from replication.regions.core.region_checks import Check, Verdict, worst_verdict
from replication.regions.core.shares import ENDPOINTS_MAX
from replication.regions.pauses import region_pauses
from replication.regions.sending import address_file
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import (
    Data,
    ModelSerializer,
    Serializer,
    operation,
    serializer_of,
)
from rs3gw.storage.models import EndpointCapabilities

CheckSerializer = serializer_of(
    Check, meaning="What it means for replication.", advice="What to do."
)


NodeAddressSerializer = serializer_of(
    NodeAddress, is_learnt="Whether the region has reported it; the others are its `endpoints`."
)


class RegionTestSerializer(ModelSerializer):
    """The last connection test of a region from this node."""

    verdict = serializers.SerializerMethodField()
    checks = CheckSerializer(many=True, read_only=True)

    class Meta:
        model = RegionTest
        fields = ["tested_at", "asked_by", "verdict", "checks"]
        read_only_fields = fields

    @extend_schema_field(serializers.ChoiceField(choices=[(v.value, v.value) for v in Verdict]))
    def get_verdict(self, test: RegionTest) -> str:
        """Return the worst verdict of the checks."""
        return overall_verdict(test).value


class CapabilitiesSerializer(ModelSerializer):
    """What this node has found out about an endpoint of a region."""

    limits = serializers.SerializerMethodField(help_text="How replication adapts to this endpoint.")
    tags = serializers.BooleanField(source="capabilities.tags")
    sha256 = serializers.BooleanField(source="capabilities.sha256")
    versioning = serializers.BooleanField(source="capabilities.versioning")
    uneven_parts = serializers.BooleanField(source="capabilities.uneven_parts")
    metadata_bytes = serializers.IntegerField(source="capabilities.metadata_bytes")
    location = serializers.CharField(source="capabilities.location", allow_null=True)

    class Meta:
        model = EndpointCapabilities
        fields = [
            "endpoint",
            "found_at",
            "limits",
            "tags",
            "sha256",
            "versioning",
            "uneven_parts",
            "metadata_bytes",
            "location",
        ]
        read_only_fields = fields

    def get_limits(self, row: EndpointCapabilities) -> list[str]:
        """Return what is done differently for the endpoint."""
        return row.capabilities().limits()


class RegionSerializer(ModelSerializer):
    """A remote region."""

    endpoints = serializers.ListField(
        child=serializers.CharField(max_length=255),
        min_length=1,
        max_length=32,
        help_text=(
            "Cluster addresses of its nodes, host:port or http(s)://host:port; for an S3 endpoint "
            "its URLs."
        ),
    )
    pairing_key = serializers.CharField(
        write_only=True,
        required=False,
        min_length=PAIRING_KEY_BYTES,
        max_length=512,
        help_text="The secret that both regions share. If omitted, a new region gets a random one.",
    )
    access_key = serializers.CharField(
        write_only=True, required=False, max_length=128, help_text="For an S3 endpoint."
    )
    secret_key = serializers.CharField(
        write_only=True, required=False, max_length=512, help_text="For an S3 endpoint."
    )
    has_pairing_key = serializers.SerializerMethodField()
    has_credentials = serializers.SerializerMethodField()
    last_test = RegionTestSerializer(read_only=True, allow_null=True, default=None)
    capabilities = serializers.SerializerMethodField()
    addresses = serializers.SerializerMethodField()

    class Meta:
        model = ReplicationRegion
        fields = [
            "name",
            "label",
            "kind",
            "endpoints",
            "priority",
            "is_enabled",
            "pause",
            "pairing_key",
            "has_pairing_key",
            "has_same_accounts",
            "signing_region",
            "addressing",
            "creates_buckets",
            "access_key",
            "secret_key",
            "has_credentials",
            "home",
            "last_test",
            "capabilities",
            "addresses",
        ]
        read_only_fields = ["home"]

    def get_has_pairing_key(self, region: ReplicationRegion) -> bool:
        """Return whether a pairing key is stored."""
        return bool(region.sealed_pairing_key)

    def get_has_credentials(self, region: ReplicationRegion) -> bool:
        """Return whether credentials are stored."""
        return bool(region.sealed_credentials)

    @extend_schema_field(CapabilitiesSerializer(many=True))
    def get_capabilities(self, region: ReplicationRegion) -> Any:
        """Return what this node has found out about the endpoints of an S3 region."""
        rows = EndpointCapabilities.objects.filter(endpoint__in=region.endpoints)
        return CapabilitiesSerializer(rows.order_by("endpoint"), many=True).data

    @extend_schema_field(NodeAddressSerializer(many=True))
    def get_addresses(self, region: ReplicationRegion) -> Any:
        """Return the entered and learnt addresses of a region of nodes, as this node sees them."""
        found = [] if region.kind == RegionKind.S3 else address_file.addresses_of(region).describe()
        return NodeAddressSerializer(found, many=True).data

    def validate_endpoints(self, endpoints: list[str]) -> list[str]:
        """Check that a region of nodes has addresses of nodes; the service checks URLs of S3."""
        kind = self.initial_data.get("kind") or getattr(self.instance, "kind", "")
        for endpoint in endpoints:
            if kind != RegionKind.S3 and (problem := node_address_problem(endpoint)):
                raise serializers.ValidationError(problem)
        return endpoints


class CreatedRegionSerializer(RegionSerializer):
    """A region that was just made: the only answer that shows its pairing key."""

    pairing_key = serializers.CharField(read_only=True)


class RegionViewSet(NamedViewSet):
    """Remote regions that buckets can be replicated to."""

    access = Access(read=ANY_LOGIN, change="replication.change_replicationregion")
    queryset = ReplicationRegion.objects.select_related("last_test")
    serializer_class = RegionSerializer
    filterset_fields = ["is_enabled", "kind"]

    @extend_schema(responses={201: CreatedRegionSerializer})
    def create(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        """Add a region; the answer holds its pairing key, which is not shown again."""
        form = self.get_serializer(data=request.data)
        form.is_valid(raise_exception=True)
        new = form.validated_data
        is_s3 = new.get("kind") == RegionKind.S3
        key = {} if is_s3 else {"pairing_key": new.get("pairing_key") or new_pairing_key()}
        region = region_writes.save_region_form({**new, **key}, author=self.author())
        answer = {**self.get_serializer(region).data, **key}
        return Response(answer, status=status.HTTP_201_CREATED)

    def perform_update(self, serializer: Any) -> None:
        """Change a region; secrets that are left out stay as they are."""
        region, new = serializer.instance, serializer.validated_data
        self.reject_rename(region.name, new.get("name", region.name))
        values = {**model_to_dict(region), **new}
        serializer.instance = region_writes.save_region_form(values, author=self.author())

    def perform_destroy(self, instance: ReplicationRegion) -> None:
        region_writes.delete_region(region=instance, author=self.author())

    @operation(answer=RegionTestSerializer)
    @action(detail=True, methods=["post"])
    def test(self, request: Request, name: str) -> Any:
        """Use the region as replication does, and tell what works and what does not."""
        return run_region_test(self.get_object(), author=self.author())


class TriedRegionSerializer(Serializer):
    """A region that is not saved: a pairing token, or an S3 endpoint."""

    token = serializers.CharField(
        required=False, max_length=TOKEN_CHARS_MAX, help_text="A pairing token; it stays valid."
    )
    name = serializers.CharField(required=False, max_length=63)
    endpoints = serializers.ListField(
        child=serializers.CharField(max_length=255), required=False, max_length=ENDPOINTS_MAX
    )
    access_key = serializers.CharField(required=False, max_length=128)
    secret_key = serializers.CharField(required=False, max_length=512)
    signing_region = serializers.CharField(default="us-east-1", max_length=63)
    addressing = serializers.CharField(
        default=Addressing.PATH.value, max_length=7, help_text="path or virtual."
    )
    creates_buckets = serializers.BooleanField(default=True)
    bucket = serializers.CharField(
        default="",
        allow_blank=True,
        max_length=63,
        help_text="A bucket in that region to use for the test.",
    )


class TrySerializer(Serializer):
    """What a test of a region found."""

    verdict = serializers.CharField(help_text="ok, warning or failed.")
    checks = CheckSerializer(many=True)


class TryRegionView(APIView):
    access = Access(change="replication.change_replicationregion")

    @operation("regions_try", body=TriedRegionSerializer, answer=TrySerializer)
    def post(self, request: Request, data: Data) -> object:
        """Test a region as replication would use it; nothing is saved."""
        if "token" in data:
            draft = connecting.RegionDraft(token=data["token"])
        else:
            draft = connecting.RegionDraft(
                kind=RegionKind.S3.value,
                name=data.get("name", ""),
                endpoints=tuple(data.get("endpoints", ())),
                options=S3Options.from_form_values(data),
                bucket=data["bucket"],
            )
        checks = connecting.check_draft(draft)
        return {"verdict": worst_verdict(check.verdict for check in checks), "checks": checks}


class PauseSerializer(Serializer):
    """Why replication is paused, and until when."""

    until = serializers.DateTimeField(default=None, allow_null=True, help_text="Null for no end.")
    reason = serializers.CharField(default="", allow_blank=True, max_length=REASON_CHARS_MAX)


class PauseRegionView(APIView):
    access = Access(change="replication.change_lane")

    @operation("regions_pause", body=PauseSerializer, answer=RegionSerializer)
    def post(self, request: Request, data: Data, name: str) -> object:
        """Pause replication to a region on all nodes; changes wait in the log."""
        region = get_object_or_404(ReplicationRegion, name=name)
        region_pauses.pause([region], **data, author=request.user.get_username())
        return ReplicationRegion.objects.get(name=name)


class ResumeRegionView(APIView):
    access = Access(change="replication.change_lane")

    @operation("regions_resume", answer=RegionSerializer)
    def post(self, request: Request, name: str) -> object:
        """Resume replication to a region."""
        region = get_object_or_404(ReplicationRegion, name=name)
        region_pauses.resume([region], author=request.user.get_username())
        return ReplicationRegion.objects.get(name=name)


class PauseAllView(APIView):
    access = Access(change="replication.change_lane")

    @extend_schema(request=PauseSerializer, responses=RegionSerializer(many=True))
    def post(self, request: Request) -> Response:
        """Pause replication to all regions; one that is paused already keeps its own pause."""
        form = PauseSerializer(data=request.data)
        form.is_valid(raise_exception=True)
        running = list(ReplicationRegion.objects.filter(is_enabled=True))
        region_pauses.pause(running, **form.validated_data, author=request.user.get_username())
        return Response(RegionSerializer(ReplicationRegion.objects.all(), many=True).data)


class ResumeAllView(APIView):
    access = Access(change="replication.change_lane")

    @extend_schema(request=None, responses=RegionSerializer(many=True))
    def post(self, request: Request) -> Response:
        """Resume replication to all regions."""
        paused = ReplicationRegion.objects.filter(name__in=region_pauses.current_pauses())
        region_pauses.resume(list(paused), author=request.user.get_username())
        return Response(RegionSerializer(ReplicationRegion.objects.all(), many=True).data)


class RemovalSerializer(Serializer):
    """The rules to delete with a region."""

    rules = serializers.ListField(
        child=serializers.CharField(max_length=63),
        default=list,
        max_length=1000,
        help_text="Names of all rules that copy to this region.",
    )


class RemoveRegionView(APIView):
    access = Access(change="replication.change_replicationregion")

    @operation("regions_remove", body=RemovalSerializer, status=204)
    def post(self, request: Request, data: Data, name: str) -> None:
        """Remove a region and its rules. The request must name all of these rules."""
        region = get_object_or_404(ReplicationRegion, name=name)
        region_writes.delete_region(region=region, **data, author=request.user.get_username())
