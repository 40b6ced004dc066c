"""`/api/cluster/links`: links to other nodes and regions, and how to force one open or closed."""

from functools import cached_property
from typing import Any

from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers
from rest_framework.exceptions import NotFound
from rest_framework.request import Request

from cluster.relay.node_views import NodeOwnedView
from replication.log.core.circuit_breaker import BreakerState
from replication.log.sending import operator_actions
from replication.log.sending.link_breakers import breaker_from_row
from replication.log.sending.operator_actions import FORCE_SECONDS_DEFAULT, FORCE_SECONDS_MAX
from replication.log.status import link_estimates
from replication.models import LinkTraffic, PeerLink
from rs3gw.common import clock
from rs3gw.common.rest.api_access import ANY_LOGIN, Access
from rs3gw.common.rest.api_operations import Data, ModelSerializer, Serializer, operation


class LinkEstimateSerializer(Serializer):
    """A time left is 0 if there is nothing to do, and null if there is but nothing moves."""

    round_trip_ms = serializers.FloatField(allow_null=True, help_text="null if it is not known.")
    backlog_changes = serializers.IntegerField()
    backlog_bytes = serializers.IntegerField()
    backlog_seconds_left = serializers.FloatField(allow_null=True)
    first_copy_objects_left = serializers.IntegerField()
    first_copy_seconds_left = serializers.FloatField(allow_null=True)


class LinkSerializer(ModelSerializer):
    """The circuit breaker of one destination and one kind of traffic."""

    # Not a ChoiceField: the OpenAPI description has other enums with this name.
    kind = serializers.CharField(help_text="member or region.")
    traffic = serializers.CharField(help_text="data: replicated changes; control: confirmations.")
    state = serializers.CharField(help_text="closed, open or half_open.")
    force = serializers.CharField(help_text="open or closed; empty when nothing is forced.")
    effective_state = serializers.SerializerMethodField(
        help_text="The state in effect, including one that an operator has forced."
    )
    estimate = serializers.SerializerMethodField(help_text="Of the destination as a whole.")

    class Meta:
        model = PeerLink
        fields = [
            "kind",
            "destination",
            "traffic",
            "state",
            "effective_state",
            "since",
            "cause",
            "reason",
            "openings",
            "probed_at",
            "probe_at",
            "force",
            "force_until",
            "force_by",
            "estimate",
        ]

    @cached_property
    def _estimates(self) -> dict[link_estimates.Link, link_estimates.LinkEstimate]:
        return link_estimates.by_link()

    @extend_schema_field(LinkEstimateSerializer)
    def get_estimate(self, link: PeerLink) -> Any:
        return LinkEstimateSerializer(self._estimates[link.kind, link.destination]).data

    def get_effective_state(self, link: PeerLink) -> str:
        return breaker_from_row(link).effective_state(clock.now()).value


class LinksSerializer(Serializer):
    """All links of this node."""

    links = LinkSerializer(many=True)


class ForceSerializer(Serializer):
    """What to do with a link."""

    kind = serializers.CharField(default="member", help_text="member or region.")
    destination = serializers.CharField(max_length=63)
    traffic = serializers.ChoiceField(choices=LinkTraffic.choices, default="data")
    wish = serializers.ChoiceField(
        choices=["open", "closed", "free", "probe"],
        help_text=(
            "open: send nothing; closed: send despite failures; free: stop forcing; probe: probe "
            "the link now."
        ),
    )
    seconds = serializers.FloatField(
        default=FORCE_SECONDS_DEFAULT,
        min_value=0.1,
        max_value=FORCE_SECONDS_MAX,
        help_text="How long the link is forced open or closed.",
    )


class LinksView(NodeOwnedView):
    """The links of the answering node."""

    access = Access(read=ANY_LOGIN, change="replication.change_peerlink")

    @operation("cluster_links_list", answer=LinksSerializer)
    def get(self, request: Request) -> object:
        """Return every link with its state, the cause, and the next probe."""
        return {"links": PeerLink.objects.all()}

    @operation("cluster_links_force", body=ForceSerializer, answer=LinkSerializer)
    def post(self, request: Request, data: Data) -> object:
        """Force a link open or closed for some time, release it, or probe it now."""
        named = {name: data[name] for name in ("kind", "destination", "traffic")}
        link = PeerLink.objects.filter(**named).first()
        if link is None:
            raise NotFound("There is no such link. GET this address to list the links.")
        if data["wish"] == "probe":
            operator_actions.probe_link(link)
        elif data["wish"] == "free":
            operator_actions.clear_forced_state(link)
        else:
            operator_actions.force_link(
                link,
                is_open=data["wish"] == BreakerState.OPEN,
                seconds=data["seconds"],
                author=request.user.get_username(),
            )
        return link
