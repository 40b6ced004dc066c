"""Rules by REST: which bucket's objects go to which region."""

from collections.abc import Mapping
from functools import cached_property
from typing import Any

from django.db.models import QuerySet
from django.shortcuts import get_object_or_404
from drf_spectacular.utils import OpenApiParameter, extend_schema, extend_schema_field
from rest_framework import serializers, status
from rest_framework.decorators import action
from rest_framework.exceptions import PermissionDenied
from rest_framework.permissions import SAFE_METHODS
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from replication.core.bandwidth_schedule import BadLimit, parse_schedule
from replication.core.filters import ReplicationFilter
from replication.core.rule_options import OPTION_NAMES
from replication.core.rules import ExistingCopies, OnDeselect
from replication.log import bucket_owners
from replication.log.api.viewsets import NamedViewSet
from replication.log.core.owner_periods import ownership_status
from replication.models import BucketReplicationConfig, ReplicationRegion
from replication.regions.rules import (
    effect_lookup,
    mirror_exit,
    rule_revisions,
    rule_writes,
    rules_of_teams,
)
from replication.regions.rules.api.undelivered_views import RuleStatusSerializer, UndeliveredActions
from replication.regions.rules.core.rule_effects import Effect
from replication.regions.rules.core.rule_wording import Change
from replication.regions.rules.destination_checks import key_warnings
from replication.regions.rules.member_wording import status_for_caller
from replication.regions.rules.rule_revisions import RuleRevision
from replication.regions.sync_status import rule_statuses
from replication.regions.sync_status.core.rule_progress import RuleProgress
from replication.regions.sync_status.core.rule_status import RuleStatus
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import (
    Data,
    ModelSerializer,
    Serializer,
    operation,
    serializer_of,
)
from rs3gw.people import current_login, members
from rs3gw.storage.models import Bucket
from rs3gw.storage.selectors import SERVED_STATES

ProgressSerializer = serializer_of(
    RuleProgress,
    percent="How much needs no more sending; null if that is not known. See `status`.",
    changes_waiting="On all nodes, without the objects that a copy job has left.",
    seconds_left="At the current rate; null while nothing waits or nothing is sent.",
    unknown="A sentence for each node whose figures are missing.",
)


class ExistingCopiesField(serializers.ChoiceField):
    def __init__(self) -> None:
        super().__init__(
            choices=[
                (ExistingCopies.UPDATE, "are sent again"),
                (ExistingCopies.KEEP, "stay as they are"),
            ],
            write_only=True,
            required=False,
            help_text="What happens to copies that were made with other transforms or another "
            "storage class. By default they are sent again when those change.",
        )


class RuleSerializer(ModelSerializer):
    """A rule: the objects of a bucket go to a region."""

    copies_existing = serializers.BooleanField(
        write_only=True,
        required=False,
        allow_null=True,
        help_text="Whether existing objects are copied too; the default for a new rule.",
    )
    left = serializers.ChoiceField(
        choices=[
            (OnDeselect.KEEP, "stay as they are there"),
            (OnDeselect.REMOVE, "are removed there"),
        ],
        write_only=True,
        required=False,
        help_text="What happens to copies that no longer match; required if there are any.",
    )
    existing_copies = ExistingCopiesField()
    earlier_deletes = serializers.IntegerField(
        write_only=True,
        required=False,
        allow_null=True,
        min_value=0,
        help_text="Also copy the deletes that were skipped, which deletes their copies. Give the "
        "number from the preview; the request is refused if there are more.",
    )
    leave_mirror = serializers.BooleanField(
        write_only=True,
        required=False,
        allow_null=True,
        help_text=(
            "Take the bucket out of a mirror with that region, so that the rule applies. After a "
            "fail-over, the region then lacks what the rules leave out. Only admins may."
        ),
    )
    effect = serializers.SerializerMethodField()
    status = serializers.SerializerMethodField()
    waiting = serializers.SerializerMethodField()
    progress = serializers.SerializerMethodField()
    refusal = serializers.SerializerMethodField()
    warnings = serializers.SerializerMethodField()
    bucket_status = serializers.SerializerMethodField()

    region = serializers.SlugRelatedField(
        slug_field="name", queryset=ReplicationRegion.objects.all()
    )
    filter = serializers.JSONField(
        required=False,
        help_text='{} for all objects; {"prefix": "a/"}, {"tags": {"k": "v"}}, {"and": [...]}.',
    )

    class Meta:
        model = BucketReplicationConfig
        fields = [
            "name",
            "bucket",
            "region",
            *OPTION_NAMES,
            "copies_existing",
            "left",
            "existing_copies",
            "earlier_deletes",
            "leave_mirror",
            "status",
            "waiting",
            "progress",
            "refusal",
            "warnings",
            "owner",
            "bucket_status",
            "is_mirror",
            "home",
            "revision",
            "effect",
        ]
        read_only_fields = ["home", "revision"]

    def get_waiting(self, rule: BucketReplicationConfig) -> int:
        """Return how many changes all nodes of the region still have to send."""
        return self._statuses[rule.name].progress.changes_waiting

    @extend_schema_field(RuleStatusSerializer)
    def get_status(self, rule: BucketReplicationConfig) -> Any:
        return RuleStatusSerializer(self._statuses[rule.name]).data

    @extend_schema_field(ProgressSerializer)
    def get_progress(self, rule: BucketReplicationConfig) -> Any:
        return ProgressSerializer(self._statuses[rule.name].progress).data

    def get_refusal(self, rule: BucketReplicationConfig) -> str:
        """Return why the destination refuses its changes, and what to do; empty if it does not."""
        return self._statuses[rule.name].refusal

    def get_effect(self, rule: BucketReplicationConfig) -> str:
        """Return how far it does what it says: full, partial or none. `warnings` says why."""
        return self._effects[rule.name].extent

    def get_warnings(self, rule: BucketReplicationConfig) -> list[str]:
        """Return why it does less than it says, and what it does to a mirror and to named keys."""
        of_mirror = self.context.get("mirror_warnings", ())
        of_effect = self._effects[rule.name].warnings()
        return [*of_effect, *of_mirror, *key_warnings(rule.to_rule())]

    def get_bucket_status(self, rule: BucketReplicationConfig) -> str:
        """Return present, not_created, deleted, or other_owner: then the rule copies nothing."""
        return ownership_status(rule.owner, self._owners.get(rule.bucket)).value

    @cached_property
    def _statuses(self) -> dict[str, RuleStatus]:
        statuses = rule_statuses.of_rules(row.to_rule() for row in self._shown_rules())
        return {name: status_for_caller(one) for name, one in statuses.items()}

    @cached_property
    def _effects(self) -> dict[str, Effect]:
        return effect_lookup.effects([row.to_rule() for row in self._shown_rules()])

    @cached_property
    def _owners(self) -> Mapping[str, str]:
        return bucket_owners.current_owners(row.bucket for row in self._shown_rules())

    def _shown_rules(self) -> Any:
        return self.parent.instance if self.parent else [self.instance]

    def validate_bucket(self, name: str) -> str:
        is_unchanged = name == getattr(self.instance, "bucket", None)
        if not (is_unchanged or Bucket.objects.filter(name=name, state__in=SERVED_STATES).exists()):
            raise serializers.ValidationError(f"There is no bucket {name!r}. Create it first.")
        return name

    def validate_schedule(self, value: Any) -> Any:
        try:
            parse_schedule(value)
        except BadLimit as error:
            raise serializers.ValidationError(str(error)) from None
        return value

    def validate_filter(self, value: Any) -> ReplicationFilter:
        try:
            return ReplicationFilter.from_json(value)
        except ValueError, TypeError, AttributeError:
            raise serializers.ValidationError(
                "A filter is an object with prefix, tags, or and (a list of filters)."
            ) from None


class MemberRuleSerializer(RuleSerializer):
    """A rule for a member, whom no error may tell which rules, buckets and regions exist."""

    name = serializers.CharField(max_length=63)
    region = serializers.RegexField(r"^[\w.-]+$", max_length=63)  # type: ignore[assignment]

    def validate_bucket(self, name: str) -> str:
        return name

    def save(self, **kwargs: Any) -> Any:
        user = self.context["request"].user
        name = rules_of_teams.save(user, self.validated_data, self.instance)
        self.instance = get_object_or_404(rules_of_teams.visible_rules(user), name=name)
        return self.instance


RuleChangeSerializer = serializer_of(Change, "RuleChange")
RuleRevisionSerializer = serializer_of(
    RuleRevision, name="The same on every node.", is_lost="A concurrent change won over this one."
)


class RestoreSerializer(Serializer):
    """The revision to restore."""

    revision = serializers.CharField(max_length=40, help_text="Its name.")
    left = serializers.CharField(
        required=False, help_text="keep or remove, as when you edit the rule."
    )

    existing_copies = ExistingCopiesField()

    def validate_left(self, text: str) -> OnDeselect:
        """Return what happens to copies that the restored rule does not match."""
        if text not in set(OnDeselect):
            raise serializers.ValidationError("Choose keep or remove.")
        return OnDeselect(text)


class RuleRevisionsView(APIView):
    access = Access(read=ANY_LOGIN)
    queryset = BucketReplicationConfig.objects.select_related("region")

    @extend_schema(operation_id="rules_revisions", responses=RuleRevisionSerializer(many=True))
    def get(self, request: Request, name: str) -> Response:
        """List the revisions of a rule with their changes, the newest first."""
        revisions = rule_revisions.rule_revisions(get_object_or_404(self.queryset, name=name))
        return Response(RuleRevisionSerializer(revisions, many=True).data)


class RuleRestoreView(APIView):
    access = Access(change="replication.change_bucketreplicationconfig")
    queryset = BucketReplicationConfig.objects.select_related("region")

    @operation("rules_restore", body=RestoreSerializer, answer=RuleSerializer)
    def post(self, request: Request, data: Data, name: str) -> object:
        """Restore an earlier revision of a rule."""
        return rule_revisions.restore_rule(
            get_object_or_404(self.queryset, name=name),
            data["revision"],
            left=data.get("left"),
            existing_copies=data.get("existing_copies"),
            author=request.user.get_username(),
        )


_IF_MATCH = OpenApiParameter(
    "If-Match",
    str,
    OpenApiParameter.HEADER,
    description=(
        "The ETag of the rule when you read it; the answer is 409 if the rule has changed since."
    ),
)


def _own_rules(request: Request, name: str = "", **_: Any) -> list[str]:
    if name:
        get_object_or_404(rules_of_teams.visible_rules(request.user), name=name)
    if request.method in SAFE_METHODS:
        return []
    members.any_owner(request)
    return ["replication.change_bucketreplicationconfig"]


_STAFF_ONLY = Access(change="replication.change_bucketreplicationconfig")


class RuleViewSet(UndeliveredActions, NamedViewSet):
    """Rules: which bucket's objects go to which region."""

    access = Access(
        read=ANY_LOGIN, change="replication.change_bucketreplicationconfig", members=_own_rules
    )
    queryset = BucketReplicationConfig.objects.select_related("region")
    serializer_class = RuleSerializer
    filterset_fields = ["bucket", "region__name", "is_enabled"]

    def get_queryset(self) -> QuerySet[BucketReplicationConfig]:
        return rules_of_teams.visible_rules(self.request.user)

    def get_serializer_class(self) -> type[RuleSerializer]:
        return MemberRuleSerializer if members.is_member(current_login.person()) else RuleSerializer

    def retrieve(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        """Return a rule, with an ETag of its content."""
        rule = self.get_object()
        etag = rule_revisions.etag_of_rule(rule)
        return Response(self.get_serializer(rule).data, headers={"ETag": f'"{etag}"'})

    @extend_schema(parameters=[_IF_MATCH])
    def update(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        """Change a rule; with If-Match, only if its ETag still matches."""
        self._check_if_match(request)
        return super().update(request, *args, **kwargs)

    @extend_schema(parameters=[_IF_MATCH])
    def partial_update(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        """Change a part of a rule; with If-Match, only if its ETag still matches."""
        return super().partial_update(request, *args, **kwargs)

    @extend_schema(parameters=[_IF_MATCH])
    def destroy(self, request: Request, *args: Any, **kwargs: Any) -> Response:
        """Remove a rule; its copies stay."""
        self._check_if_match(request)
        if not request.user.is_staff:
            rules_of_teams.delete(request.user, self.get_object())
        else:
            rule_writes.delete_rule(rule=self.get_object(), author=self.author())
        return Response(status=status.HTTP_204_NO_CONTENT)

    def _check_if_match(self, request: Request) -> None:
        etag = request.headers.get("If-Match", "").strip().removeprefix("W/").strip('"')
        rule_revisions.require_current_etag(self.kwargs["name"], "" if etag == "*" else etag)

    def perform_create(self, serializer: Any) -> None:
        if isinstance(serializer, MemberRuleSerializer):
            serializer.save()
            return
        self._save(serializer, dict(serializer.validated_data))

    def perform_update(self, serializer: Any) -> None:
        if isinstance(serializer, MemberRuleSerializer):
            serializer.save()
            return
        rule = serializer.instance
        stored = {"name": rule.name, "bucket": rule.bucket, "region": rule.region}
        values = stored | serializer.validated_data
        self.reject_rename(rule.name, values["name"])
        self._save(serializer, values)

    def _save(self, serializer: Any, values: dict[str, Any]) -> None:
        leave_mirror = bool(values.pop("leave_mirror", None))
        if leave_mirror and not self.request.user.has_perm(mirror_exit.PERMISSION):
            raise PermissionDenied(mirror_exit.ADMINS_ONLY)
        serializer.instance, serializer.context["mirror_warnings"] = mirror_exit.save_rule(
            leave_mirror=leave_mirror, author=self.author(), **values
        )

    @operation(answer=RuleSerializer)
    @action(detail=True, methods=["post"], access=_STAFF_ONLY)
    def pause(self, request: Request, name: str) -> Any:
        """Pause a rule. Its changes wait; the region's other rules continue."""
        rule_writes.pause_rule(self.get_object(), author=self.author())
        return self.get_object()

    @operation(answer=RuleSerializer)
    @action(detail=True, methods=["post"], access=_STAFF_ONLY)
    def resume(self, request: Request, name: str) -> Any:
        """Resume, and send the changes that waited."""
        rule_writes.resume_rule(self.get_object(), author=self.author())
        return self.get_object()
