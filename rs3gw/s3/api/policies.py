"""Named policies and groups of S3 users by REST."""

from functools import cached_property

from rest_framework import mixins, serializers, viewsets
from rest_framework.decorators import action
from rest_framework.fields import SkipField
from rest_framework.request import Request
from rest_framework.response import Response

from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation
from rs3gw.s3.accounts import groups_and_policies, users
from rs3gw.s3.accounts.core import iam_records
from rs3gw.s3.api.serializers import author_of
from rs3gw.s3.api.users import PolicyTextSerializer, PolicyWarningsField, names_field
from rs3gw.s3.models import S3Group, S3Policy, S3User


class IamDetailsSerializer(Serializer):
    """Only for a group or policy that an account has made through IAM."""

    account = serializers.CharField()
    name = serializers.CharField()
    path = serializers.CharField()
    policies = serializers.DictField(
        child=serializers.CharField(), required=False, help_text="The inline policies of a group."
    )

    def get_attribute(self, instance: S3Group | S3Policy) -> Data:
        account = iam_records.owner_of(instance.name)
        kind = (
            groups_and_policies.GROUPS
            if isinstance(instance, S3Group)
            else groups_and_policies.POLICIES
        )
        value = kind.read(instance.name) if account else None
        if value is None or "iam" not in value:
            raise SkipField
        return {**value, **value["iam"], "account": account}


class S3PolicySerializer(Serializer):
    """A policy that users, groups and sessions refer to by name."""

    name = serializers.CharField()
    policy = serializers.CharField(source="document")
    warnings = PolicyWarningsField(source="document")
    iam = IamDetailsSerializer(required=False)


class PolicyHolderSerializer(Serializer):
    """Either a user or a group."""

    user = serializers.SlugRelatedField("user_id", queryset=S3User.objects.all(), required=False)
    group = serializers.SlugRelatedField("name", queryset=S3Group.objects.all(), required=False)

    def validate(self, attrs: Data) -> Data:
        if len(attrs) != 1:
            raise serializers.ValidationError("Specify either a user or a group.")
        return attrs


class ChangeS3GroupSerializer(Serializer):
    """The fields of a group. Omitted fields stay as they are."""

    attached_policies = names_field("Names of its policies.")
    members = names_field("IDs of its users.")
    is_enabled = serializers.BooleanField(required=False)


class S3GroupSerializer(Serializer):
    """Users that have the same policies."""

    name = serializers.CharField()
    attached_policies = names_field("Names of its policies.")
    members = serializers.SerializerMethodField(help_text="IDs of its users.")
    is_enabled = serializers.BooleanField()
    iam = IamDetailsSerializer(required=False)

    @cached_property
    def _members(self) -> dict[str, list[str]]:
        return groups_and_policies.members_by_group()

    def get_members(self, group: S3Group) -> list[str]:
        return self._members.get(group.name, [])


class GroupMemberSerializer(Serializer):
    """A user of a group."""

    user = serializers.CharField()


class S3PolicyViewSet(mixins.DestroyModelMixin, viewsets.ReadOnlyModelViewSet[S3Policy]):
    """Named policies, on every node of the region."""

    access = Access(read=ANY_LOGIN, change="s3.change_s3policy")
    queryset = S3Policy.objects.all()
    serializer_class = S3PolicySerializer
    lookup_field = "name"
    lookup_value_regex = "[^/]+"

    @operation(body=PolicyTextSerializer, answer=S3PolicySerializer)
    def update(self, request: Request, data: Data, name: str) -> S3Policy:
        """Create or replace a policy."""
        return groups_and_policies.put_policy(name, data["policy"], author=author_of(request))

    def perform_destroy(self, instance: S3Policy) -> None:
        groups_and_policies.delete_policy(instance.name, author=author_of(self.request))

    @operation(body=PolicyHolderSerializer, status=204)
    @action(detail=True, methods=["post"])
    def attach(self, request: Request, data: Data, name: str) -> Response:
        """Attach the policy to a user or group."""
        self.get_object()
        groups_and_policies.set_policy_attachment(
            name, *data.values(), is_attached=True, author=author_of(request)
        )
        return Response(status=204)

    @operation(body=PolicyHolderSerializer, status=204)
    @action(detail=True, methods=["post"])
    def detach(self, request: Request, data: Data, name: str) -> Response:
        """Detach the policy from a user or group."""
        self.get_object()
        groups_and_policies.set_policy_attachment(
            name, *data.values(), is_attached=False, author=author_of(request)
        )
        return Response(status=204)


class S3GroupViewSet(mixins.DestroyModelMixin, viewsets.ReadOnlyModelViewSet[S3Group]):
    """Groups of S3 users, on every node of the region."""

    access = Access(read=ANY_LOGIN, change="s3.change_s3group")
    queryset = S3Group.objects.all()
    serializer_class = S3GroupSerializer
    lookup_field = "name"
    lookup_value_regex = "[^/]+"

    @operation(body=ChangeS3GroupSerializer, answer=S3GroupSerializer)
    def update(self, request: Request, data: Data, name: str) -> S3Group:
        """Create or change a group."""
        return groups_and_policies.put_group(name, **data, author=author_of(request))

    def perform_destroy(self, instance: S3Group) -> None:
        groups_and_policies.delete_group(instance.name, author=author_of(self.request))

    @operation(body=GroupMemberSerializer, answer=S3GroupSerializer)
    @action(detail=True, methods=["post"])
    def add(self, request: Request, data: Data, name: str) -> Response:
        """Add a user to the group."""
        group, user = self.get_object(), users.get_user(data["user"])
        groups_and_policies.set_group_membership(
            name, user, is_member=True, author=author_of(request)
        )
        return Response(S3GroupSerializer(group).data)

    @operation(body=GroupMemberSerializer, answer=S3GroupSerializer)
    @action(detail=True, methods=["post"])
    def remove(self, request: Request, data: Data, name: str) -> Response:
        """Remove a user from the group."""
        group, user = self.get_object(), users.get_user(data["user"])
        groups_and_policies.set_group_membership(
            name, user, is_member=False, author=author_of(request)
        )
        return Response(S3GroupSerializer(group).data)
