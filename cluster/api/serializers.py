"""JSON of nodes, with the field names of the specification."""

from typing import Any

from rest_framework import serializers

from cluster.core.node import Liveness, NodeState
from cluster.models import LeaveRun, NodeTransition, PeerView


class NodeSerializer(serializers.Serializer[Any]):
    """A node as this node knows it."""

    node_id = serializers.CharField(help_text="Unique name in the region.")
    address = serializers.CharField(help_text="host:port of the node's cluster port.")
    state = serializers.ChoiceField(
        choices=[s.value for s in NodeState],
        source="shown_state",
        help_text="`leaving` also for an active node that is about to stop.",
    )
    is_stopping = serializers.BooleanField(
        help_text="Whether the node's process was asked to stop."
    )
    last_seen = serializers.DateTimeField(
        help_text="When the answering node last heard from this node."
    )
    version = serializers.CharField()
    commit = serializers.CharField(help_text="Source revision of its build; empty if unknown.")
    level = serializers.IntegerField(help_text="The number of its release; 0.7.0 has 9.")
    protocol = serializers.CharField(help_text="Use `level`. 1-1 for level 0, else 1-2.")
    metadata = serializers.DictField(child=serializers.CharField())
    region = serializers.CharField()
    liveness = serializers.ChoiceField(choices=[s.value for s in Liveness])
    is_member = serializers.BooleanField(help_text="Whether the node counts towards a majority.")
    waits_because = serializers.CharField(
        help_text="Why the node is not a member yet; empty for a member."
    )
    incarnation = serializers.IntegerField(
        help_text="Increases with every change to the node's record."
    )
    s3_url = serializers.CharField()
    admin_url = serializers.CharField()
    is_self = serializers.BooleanField(help_text="Whether this node answered the request.")
    disk_free_bytes = serializers.IntegerField(
        allow_null=True, help_text="Free space on its data disk; null until it has reported it."
    )
    disk_total_bytes = serializers.IntegerField(allow_null=True)


class TransitionSerializer(serializers.ModelSerializer[NodeTransition]):
    """A change of a node's state."""

    class Meta:
        model = NodeTransition
        fields = ["old", "new", "incarnation", "reason", "created_at"]


class NodeDetailSerializer(NodeSerializer):
    """A node with the latest changes of its state."""

    transitions = TransitionSerializer(many=True)


class NodesSerializer(serializers.Serializer[object]):
    """All nodes that have not left."""

    nodes = NodeSerializer(many=True)
    is_proxied = serializers.BooleanField(
        help_text="Whether the request has passed an HTTP proxy, which may lead to any node."
    )


class PeerViewSerializer(serializers.ModelSerializer[PeerView]):
    """How one node sees another."""

    class Meta:
        model = PeerView
        fields = ["observer", "node_id", "liveness", "reaches", "rtt_ms", "since", "told_at"]


class MatrixSerializer(serializers.Serializer[object]):
    """Connections between nodes."""

    nodes = serializers.ListField(child=serializers.CharField())
    views = PeerViewSerializer(many=True)
    one_way = serializers.ListField(
        child=serializers.ListField(child=serializers.CharField()),
        help_text="Pairs [a, b]: a reaches b, and b does not reach a.",
    )


class LeaveSerializer(serializers.Serializer[object]):
    """How to remove a node."""

    is_forced = serializers.BooleanField(
        default=False,
        help_text="Remove a failed node even if no majority of the members can be reached.",
    )


class LeftSerializer(serializers.Serializer[object]):
    """The node that was removed, and the nodes that know it."""

    node_id = serializers.CharField()
    told = serializers.ListField(
        child=serializers.CharField(), help_text="Nodes that were informed."
    )
    room = serializers.CharField(required=False, help_text="Whether the copies to rebuild fit.")
    loss = serializers.CharField(
        required=False, help_text="Which objects are lost, and how its disks bring them back."
    )


class LeaveRunSerializer(serializers.ModelSerializer[LeaveRun]):
    """A leave and its progress."""

    class Meta:
        model = LeaveRun
        exclude = ["id", "owner"]
