"""A rule's status and the list of what it has not delivered, by REST."""

from typing import Any

from rest_framework import serializers
from rest_framework.decorators import action
from rest_framework.request import Request

from replication.log.api.viewsets import NamedViewSet
from replication.regions.rules import backlog_removal
from replication.regions.rules.member_wording import page_for_caller
from replication.regions.sync_status import rule_statuses, undelivered
from replication.regions.sync_status.core.rule_status import Cause, State
from rs3gw.common.rest.api_access import Access
from rs3gw.common.rest.api_operations import Data, Serializer, operation, serializer_of

_OPERATORS = Access(change="replication.change_bucketreplicationconfig")
_CAUSES = ", ".join(filter(None, Cause))


class RuleStatusSerializer(Serializer):
    """Whether the destination has all that the rule owes it, judged for the whole region."""

    state = serializers.CharField(help_text=f"One of {', '.join(State)}.")
    cause = serializers.CharField(help_text=f"Empty if it has arrived, or one of {_CAUSES}.")
    label = serializers.CharField(help_text="The state as the admin shows it.")  # type: ignore[assignment]
    reason = serializers.CharField(help_text="The cause in sentences; may be empty.")
    objects = serializers.IntegerField(
        help_text="Objects and changes that have not arrived; an estimate during a first copy."
    )
    size_bytes = serializers.IntegerField()
    oldest_seconds = serializers.FloatField(help_text="How long the oldest of them has waited.")
    deleted_versions = serializers.IntegerField(
        help_text="Those that were deleted here, and are kept until they have arrived."
    )
    held_deletes = serializers.IntegerField(
        help_text="Those that are deletes, and wait for a decision at the destination."
    )


UndeliveredSerializer = serializer_of(
    undelivered.Undelivered,
    key="Empty for a change of the bucket itself.",
    change="An event such as put_object, or deleted_version; empty if a comparison found it.",
    age_seconds="Since it was written; null if that is not known.",
    cause=f"One of {_CAUSES}.",
    node="The node that has to send it.",
)


class UndeliveredPageSerializer(Serializer):
    """One page of what a rule has not delivered, the oldest first."""

    status = RuleStatusSerializer()
    results = UndeliveredSerializer(many=True)
    next_start = serializers.CharField(
        help_text="The `start` of the next page; empty on the last. Only that ends the list."
    )
    notes = serializers.ListField(
        child=serializers.CharField(), help_text="What is not delivered, and cannot be listed."
    )


class UndeliveredQuerySerializer(Serializer):
    """Which page to list."""

    start = serializers.CharField(
        required=False, default="", allow_blank=True, help_text="The `next_start` of a page."
    )
    limit = serializers.IntegerField(
        default=undelivered.PAGE_ROWS,
        min_value=1,
        max_value=undelivered.ROWS_MAX,
        help_text="The most changes on a page.",
    )


class SeenBacklogSerializer(Serializer):
    """The backlog that you have seen."""

    objects = serializers.IntegerField(
        min_value=0,
        help_text="`objects` of the rule's status. If it has more than doubled, this is refused.",
    )


class UndeliveredActions(NamedViewSet):
    @operation(query=UndeliveredQuerySerializer, answer=UndeliveredPageSerializer)
    @action(detail=True, methods=["get"], filter_backends=[])
    def undelivered(self, request: Request, data: Data, name: str) -> Any:
        """List the changes that a rule has not delivered, from all nodes."""
        rule = self.get_object().to_rule()
        return page_for_caller(undelivered.read_page(rule, data["start"], data["limit"]))

    @operation(body=SeenBacklogSerializer, answer=RuleStatusSerializer)
    @action(detail=True, methods=["post"], url_path="give-up", access=_OPERATORS)
    def give_up(self, request: Request, data: Data, name: str) -> Any:
        """Give up what a rule has not delivered: it then skips all objects that exist now."""
        backlog_removal.give_up(
            self.get_object(), seen_objects=data["objects"], author=self.author()
        )
        return rule_statuses.of_rule(self.get_object().to_rule())
