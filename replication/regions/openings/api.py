"""`/api/openings/` and `/api/refusals/`: what paired regions may write here, and what not."""

from django.http import Http404
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from cluster.relay.node_views import NodeOwnedView
from replication.log.api.failures import CountSerializer
from replication.regions.openings import selectors, services
from replication.regions.refusals import services as refusals
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of
from rs3gw.storage.selectors import get_bucket

OpeningSerializer = serializer_of(
    selectors.Opening,
    account="The account in that region.",
    owner="The bucket's owner when it was opened.",
    is_in_effect="False while the bucket is deleted, or its name belongs to another account.",
    why_not="Why it is not in effect; empty if it is.",
)
RefusalSerializer = serializer_of(
    selectors.RefusedChanges,
    "Refusal",
    account="The owner of the source bucket in that region.",
    cause="not_allowed, locked or settings_stay.",
    is_problem="False for settings_stay, and for deleted versions that history keeps here.",
    message="The reason that the sender was given.",
    fix="What to do about it.",
    can_be_opened="Whether opening the bucket to the account would end it.",
    is_name_taken="Whether a mirror sends the bucket, and another bucket here has its name.",
    key="From one of the changes, as an example.",
    count="At least so many changes; one that was sent twice counts twice.",
)


class OpeningsSerializer(Serializer):
    """Buckets here that are open to accounts of paired regions."""

    openings = OpeningSerializer(many=True)


class RefusalsSerializer(Serializer):
    """Changes of paired regions that this region has refused in the last 7 days."""

    refusals = RefusalSerializer(many=True)


class IncomingQuerySerializer(Serializer):
    region = serializers.CharField(default="", allow_blank=True, max_length=63)
    bucket = serializers.CharField(default="", allow_blank=True, max_length=63)


class DismissSerializer(Serializer):
    """Refusals of a region; each further field narrows them down."""

    region = serializers.CharField(max_length=63)
    bucket = serializers.CharField(required=False, max_length=63)
    account = serializers.CharField(required=False, max_length=64)
    cause = serializers.CharField(required=False, max_length=32)


class OpeningsView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("openings_list", query=IncomingQuerySerializer, answer=OpeningsSerializer)
    def get(self, request: Request, data: Data) -> object:
        """List the buckets here that are open to accounts of paired regions."""
        return {"openings": selectors.openings(**data)}


class OpeningView(APIView):
    access = Access(change="replication.change_replicationregion")

    @operation("openings_open", answer=OpeningSerializer)
    def put(self, request: Request, region: str, bucket: str, account: str) -> object:
        """Let an account of a paired region write, replace and delete objects in a bucket here."""
        author = request.user.get_username()
        services.open_bucket(
            bucket=get_bucket(bucket), region=region, account=account, author=author
        )
        return _find(region, bucket, account)

    @operation("openings_close", status=204)
    def delete(self, request: Request, region: str, bucket: str, account: str) -> None:
        """Close a bucket to an account again; the objects that have arrived stay."""
        _find(region, bucket, account)
        author = request.user.get_username()
        services.close_bucket(bucket=bucket, region=region, account=account, author=author)


def _find(region: str, bucket: str, account: str) -> selectors.Opening:
    for opening in selectors.openings(region=region, bucket=bucket):
        if opening.account == account:
            return opening
    raise Http404(f"{bucket} is not open to {account} of {region}.")


class RefusalsView(NodeOwnedView):
    access = Access(read=ANY_LOGIN)

    @operation("refusals_list", query=IncomingQuerySerializer, answer=RefusalsSerializer)
    def get(self, request: Request, data: Data) -> object:
        """List what this region refuses from paired regions, why, and what to do."""
        return {"refusals": selectors.refused_changes(**data)}


class DismissRefusalsView(NodeOwnedView):
    access = Access(change="replication.delete_refusal")

    @operation("refusals_dismiss", body=DismissSerializer, answer=CountSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Stop showing refusals, and count them. Each is shown again if it happens again."""
        return {"count": refusals.dismiss_all(**data, author=request.user.get_username())}
