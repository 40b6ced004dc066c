"""Accounts, users and their inline policies by REST."""

from typing import Any

from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework import mixins, serializers, status, viewsets
from rest_framework.decorators import action
from rest_framework.fields import SkipField
from rest_framework.request import Request
from rest_framework.response import Response

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation
from rs3gw.s3.accounts import cached_users, users
from rs3gw.s3.api.serializers import author_of
from rs3gw.s3.core.policies import review
from rs3gw.s3.models import S3User
from rs3gw.storage.quota_serializer import QuotaSerializer, pop_quota

_POLICY_NAME = OpenApiParameter("name", str, OpenApiParameter.PATH, description="Its name.")


def names_field(help_text: str) -> serializers.ListField:
    return serializers.ListField(child=serializers.CharField(), required=False, help_text=help_text)


class PolicyWarningsField(serializers.ListField):
    """The warnings about the text of a policy for users, which `source` names."""

    def __init__(self, source: str) -> None:
        help_text = "The parts of the policy that have no effect here; left out if there are none."
        child = serializers.CharField()
        super().__init__(child=child, source=source, required=False, help_text=help_text)

    def get_attribute(self, instance: Any) -> list[str]:
        if warnings := review.warnings(str(super().get_attribute(instance))):
            return warnings
        raise SkipField


class S3UserSerializer(QuotaSerializer, serializers.ModelSerializer[S3User]):
    """An account, or a user of one."""

    policies = serializers.SerializerMethodField(help_text="Names of the inline policies.")
    attached_policies = names_field("Names of its named policies.")
    groups = names_field("Names of its groups.")
    account_number = serializers.SerializerMethodField(help_text="The 12 digits of its account.")

    class Meta:
        model = S3User
        fields = [
            "user_id",
            "account_id",
            "account_number",
            "display_name",
            "email",
            "is_enabled",
            "quota_bytes",
            "quota_objects",
            "policies",
            "attached_policies",
            "groups",
            "created_at",
        ]
        read_only_fields = fields

    def get_account_number(self, user: S3User) -> str:
        return cached_users.account_number(user.account_id or user.user_id)

    def get_policies(self, user: S3User) -> list[str]:
        return sorted(user.policies)


class NewS3UserSerializer(Serializer):
    """The fields of a new user."""

    user_id = serializers.CharField(required=False, help_text="64 random digits when left out.")
    account_id = serializers.CharField(
        default="", allow_blank=True, help_text="The user's account; blank creates an account."
    )
    display_name = serializers.CharField(default="", allow_blank=True)
    email = serializers.CharField(default="", allow_blank=True)
    is_enabled = serializers.BooleanField(default=True)


class ChangeS3UserSerializer(QuotaSerializer):
    """The fields of a user that can be changed. Only an account has a quota, for all buckets."""

    display_name = serializers.CharField(required=False, allow_blank=True)
    email = serializers.CharField(required=False, allow_blank=True)
    is_enabled = serializers.BooleanField(required=False)
    attached_policies = names_field("Names of its named policies.")
    groups = names_field("Names of its groups.")


class PolicyTextSerializer(Serializer):
    """An inline policy to be stored, byte for byte."""

    policy = serializers.CharField(trim_whitespace=False, help_text="JSON of at most 20 KiB.")


class UserPolicySerializer(PolicyTextSerializer):
    """An inline policy of a user."""

    name = serializers.CharField()
    warnings = PolicyWarningsField(source="policy")


class S3UserViewSet(mixins.DestroyModelMixin, viewsets.ReadOnlyModelViewSet[S3User]):
    """Accounts and their users, on every node of the region."""

    access = Access(read=ANY_LOGIN, change="s3.change_s3user")
    queryset = S3User.objects.all()
    serializer_class = S3UserSerializer
    lookup_field = "user_id"
    lookup_value_regex = "[^/]+"
    filterset_fields = ["account_id", "email", "is_enabled"]

    @operation(body=NewS3UserSerializer, answer=S3UserSerializer, status=201)
    def create(self, request: Request, data: Data) -> object:
        """Make an account, or a user of one."""
        author, is_enabled = author_of(request), data.pop("is_enabled")
        user = users.create_user(**data, author=author)
        return user if is_enabled else users.update_user(user, is_enabled=False, author=author)

    @operation(body=ChangeS3UserSerializer, answer=S3UserSerializer)
    def partial_update(self, request: Request, data: Data, user_id: str) -> object:
        """Change the display name, e-mail address, quota, groups or policies, disable or enable."""
        user = self.get_object()
        quota = pop_quota(user, data)
        return users.update_user(user, **data, quota=quota, author=author_of(request))

    def perform_destroy(self, instance: S3User) -> None:
        users.delete_user(instance, author=author_of(self.request))

    @extend_schema(responses=UserPolicySerializer(many=True), filters=False)
    @action(detail=True, pagination_class=None)
    def policies(self, request: Request, user_id: str) -> Response:
        """Return the inline policies of a user, by name."""
        by_name = sorted(self.get_object().policies.items())
        rows = [{"name": name, "policy": text} for name, text in by_name]
        return Response(UserPolicySerializer(rows, many=True).data)

    @extend_schema(
        request=PolicyTextSerializer, responses=UserPolicySerializer, parameters=[_POLICY_NAME]
    )
    @action(detail=True, methods=["put"], url_path="policies/(?P<name>[^/]+)", url_name="policy")
    def policy(self, request: Request, user_id: str, name: str) -> Response:
        """Give a user an inline policy, or replace the one of this name."""
        form = PolicyTextSerializer(data=request.data)
        form.is_valid(raise_exception=True)
        text = form.validated_data["policy"]
        users.put_user_policy(self.get_object(), name, text, author=author_of(self.request))
        return Response(UserPolicySerializer({"name": name, "policy": text}).data)

    @extend_schema(request=None, responses={204: None}, parameters=[_POLICY_NAME])
    @policy.mapping.delete
    def delete_policy(self, request: Request, user_id: str, name: str) -> Response:
        """Delete an inline policy of a user."""
        users.delete_user_policy(self.get_object(), name, author=author_of(self.request))
        return Response(status=status.HTTP_204_NO_CONTENT)
