"""Access keys by REST. The secret is in the answer to a create and nowhere else."""

from rest_framework import mixins, serializers, status, viewsets
from rest_framework.decorators import action
from rest_framework.request import Request
from rest_framework.response import Response

from rs3gw.common.api_operations import Data, operation
from rs3gw.s3.accounts import access_keys
from rs3gw.s3.accounts.access_keys import OVERLAP_SECONDS_MAX
from rs3gw.s3.api.serializers import OptionalBooleanField, Serializer, author_of
from rs3gw.s3.models import AccessKey

_POLICY_HELP = "JSON that limits the key to a part of what its user may do; blank for no limit."


class AccessKeySerializer(serializers.ModelSerializer[AccessKey]):
    """An access key without its secret."""

    owner = serializers.CharField(max_length=64, required=False)
    is_enabled = serializers.BooleanField(required=False)

    class Meta:
        model = AccessKey
        fields = [
            "access_key_id",
            "name",
            "owner",
            "policy",
            "is_enabled",
            "created_at",
            "ends_at",
            "last_used_at",
        ]
        read_only_fields = ["access_key_id", "created_at", "ends_at", "last_used_at"]


class NewAccessKeySerializer(Serializer):
    """What a new access key can be given."""

    name = serializers.CharField(max_length=100, default="", allow_blank=True)
    owner = serializers.CharField(default="root", help_text="Id of the user it belongs to.")
    policy = serializers.CharField(required=False, allow_blank=True, help_text=_POLICY_HELP)
    access_key_id = serializers.CharField(required=False, help_text="Random when left out.")
    secret_key = serializers.CharField(
        required=False, trim_whitespace=False, help_text="Random when left out."
    )


class CreatedAccessKeySerializer(AccessKeySerializer):
    """A key that was just made, with its secret."""

    secret_key = serializers.CharField(help_text="Shown once. It is kept sealed.")

    class Meta(AccessKeySerializer.Meta):
        fields = [*AccessKeySerializer.Meta.fields, "secret_key"]


class ChangeAccessKeySerializer(Serializer):
    """What can be changed of a key."""

    is_enabled = OptionalBooleanField(required=False)
    policy = serializers.CharField(required=False, allow_blank=True, help_text=_POLICY_HELP)
    ends_at = serializers.DateTimeField(
        required=False, allow_null=True, help_text="It is refused from then on; null for never."
    )


class RotationSerializer(Serializer):
    """How a key is replaced."""

    overlap_seconds = serializers.IntegerField(
        default=7 * 86_400,
        min_value=0,
        max_value=OVERLAP_SECONDS_MAX,
        help_text="How long the old key is still accepted beside the new one.",
    )


class AccessKeyViewSet(
    mixins.ListModelMixin,
    mixins.RetrieveModelMixin,
    mixins.DestroyModelMixin,
    viewsets.GenericViewSet[AccessKey],
):
    """S3 credentials, valid on every node of the region."""

    queryset = AccessKey.objects.all()
    serializer_class = AccessKeySerializer
    lookup_field = "access_key_id"
    lookup_value_regex = "[^/]+"
    filterset_fields = ["owner", "is_enabled"]

    @operation(body=NewAccessKeySerializer, answer=CreatedAccessKeySerializer, status=201)
    def create(self, request: Request, data: Data) -> Response:
        """Make a key, with a random id and secret unless they are given."""
        key, secret = access_keys.create_access_key(**data, author=author_of(self.request))
        answer = {**AccessKeySerializer(key).data, "secret_key": secret}
        return Response(answer, status=status.HTTP_201_CREATED)

    @operation(body=ChangeAccessKeySerializer, answer=AccessKeySerializer)
    def partial_update(self, request: Request, data: Data, access_key_id: str) -> object:
        """Disable a key, enable it again, limit it, or say when it ends."""
        key, wanted = self.get_object(), data
        if "policy" in wanted:
            access_keys.limit_access_key(key, wanted["policy"], author=author_of(self.request))
        if "ends_at" in wanted:
            access_keys.end_access_key(key, wanted["ends_at"], author=author_of(self.request))
        if "is_enabled" in wanted:
            is_on = wanted["is_enabled"]
            change = access_keys.enable_access_key if is_on else access_keys.disable_access_key
            change(key, author=author_of(self.request))
        key.refresh_from_db()
        return key

    @operation(body=RotationSerializer, answer=CreatedAccessKeySerializer, status=201)
    @action(detail=True, methods=["post"])
    def rotate(self, request: Request, data: Data, access_key_id: str) -> Response:
        """Make a new key for the same user; the old one ends after a time for both."""
        overlap_seconds = data["overlap_seconds"]
        key, secret = access_keys.rotate_access_key(
            self.get_object(), overlap_seconds=overlap_seconds, author=author_of(self.request)
        )
        answer = {**AccessKeySerializer(key).data, "secret_key": secret}
        return Response(answer, status=status.HTTP_201_CREATED)

    def perform_destroy(self, instance: AccessKey) -> None:
        """Remove a key on every node."""
        access_keys.delete_access_key(instance, author=author_of(self.request))
