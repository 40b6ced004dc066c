"""`/api/grants/`: the regions and endpoints that accounts may name in PutBucketReplication."""

from typing import Any

from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.views import APIView

from replication.models import ReplicationGrant
from replication.regions.agreed import grant_rows
from replication.regions.grants import services
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, ModelSerializer, Serializer, operation
from rs3gw.common.rest.api_paths import api_path


class PatternsField(serializers.ListField):
    """A list of bucket patterns. The command line sends them as one text with commas."""

    child = serializers.CharField(allow_blank=True)

    def to_internal_value(self, data: Any) -> list[Any]:
        texts = super().to_internal_value([data] if isinstance(data, str) else data)
        return " ".join(texts).replace(",", " ").split()


class GrantSerializer(ModelSerializer):
    """Lets an account name a region or S3 endpoint in PutBucketReplication."""

    buckets = PatternsField(
        help_text="Existing buckets at an S3 endpoint that the account may name; * is any text."
    )
    claimed_buckets = serializers.SerializerMethodField()

    class Meta:
        model = ReplicationGrant
        fields = [
            "region",
            "account",
            "buckets",
            "claimed_buckets",
            "is_from_upgrade",
            "granted_by",
            "granted_at",
        ]

    def get_claimed_buckets(self, grant: ReplicationGrant) -> list[str]:
        """Return further buckets at the endpoint that are the account's: its rules used them."""
        return services.claimed_buckets(grant)


class GrantsSerializer(Serializer):
    """Grants, by region and account."""

    results = GrantSerializer(many=True)


class GrantsQuerySerializer(Serializer):
    """Which grants to list."""

    region = serializers.CharField(required=False, help_text="Only those for this region.")
    account = serializers.CharField(required=False, help_text="Only those of this account.")


class GrantChangeSerializer(Serializer):
    """What an account may name in a region."""

    buckets = PatternsField(
        required=False,
        help_text="Names or patterns of existing buckets at an S3 endpoint. If omitted, they stay.",
    )


class RevokeSerializer(Serializer):
    """What happens to the rules that the account has made through S3."""

    keeps_rules = serializers.BooleanField(
        default=False, help_text="Whether they go on copying; otherwise they are turned off."
    )


class RevokedSerializer(Serializer):
    """What revoking a grant has changed."""

    turned_off = serializers.ListField(child=serializers.CharField(), help_text="Names of rules.")


class GrantsView(APIView):
    access = Access(read=ANY_LOGIN)

    @operation("grants_list", query=GrantsQuerySerializer, answer=GrantsSerializer)
    def get(self, request: Request, data: Data) -> object:
        """List the regions and endpoints that accounts may replicate to."""
        return {"results": grant_rows.grants().filter(**data)}


class GrantView(APIView):
    access = Access(read=ANY_LOGIN, change="replication.change_replicationgrant")

    @operation("grants_read", answer=GrantSerializer)
    def get(self, request: Request, region: str, account: str) -> object:
        """Return a grant."""
        return services.get(account=account, region=region)

    @operation("grants_put", body=GrantChangeSerializer, answer=GrantSerializer)
    def put(self, request: Request, data: Data, region: str, account: str) -> object:
        """Let an account replicate to a region, or change the buckets of its grant."""
        author = request.user.get_username()
        return services.grant(account=account, region=region, **data, author=author)

    @operation("grants_delete", status=204)
    def delete(self, request: Request, region: str, account: str) -> None:
        """Revoke a grant, and turn off the rules that the account has made through S3."""
        services.revoke(account=account, region=region, author=request.user.get_username())


class RevokeView(APIView):
    access = Access(change="replication.change_replicationgrant")

    @operation("grants_revoke", body=RevokeSerializer, answer=RevokedSerializer)
    def post(self, request: Request, data: Data, region: str, account: str) -> object:
        """Revoke a grant, and choose what happens to the rules that the account has made."""
        author = request.user.get_username()
        names = services.revoke(account=account, region=region, **data, author=author)
        return {"turned_off": names}


urlpatterns = [
    api_path("grants/", GrantsView.as_view(), "grants"),
    api_path("grants/<str:region>/<str:account>/", GrantView.as_view(), "grant"),
    api_path("grants/<str:region>/<str:account>/revoke/", RevokeView.as_view(), "grant-revoke"),
]
