"""Tables of the membership as this node knows it."""

from collections.abc import Iterable
from enum import StrEnum

from django.db import models

from cluster.core.node import Lifecycle, Liveness
from cluster.core.token_states import TokenState


def _choices(states: Iterable[StrEnum]) -> list[tuple[str, str]]:
    return [(state.value, state.value.capitalize()) for state in states]


class Node(models.Model):
    """A node of the region.

    `state` is what the node reports, `liveness` what this node observes. A node that has left keeps
    its row, or old gossip would bring it back.
    """

    node_id = models.CharField("node", max_length=63, unique=True)
    region = models.CharField(max_length=63)
    address = models.CharField(max_length=255)
    s3_url = models.CharField("S3 URL", max_length=255, blank=True)
    admin_url = models.CharField("admin URL", max_length=255, blank=True)
    state = models.CharField(
        max_length=8, choices=_choices(Lifecycle), default=Lifecycle.STARTING.value
    )
    liveness = models.CharField(
        max_length=7, choices=_choices(Liveness), default=Liveness.ALIVE.value
    )
    is_member = models.BooleanField(
        "member",
        default=False,
        help_text="Has been active with its present data directory, so it counts for a majority.",
    )
    was_counted = models.BooleanField(
        "counted before",
        default=False,
        help_text="Was a member before changes of the membership that may not be known to all yet.",
    )
    failures = models.JSONField(default=list, blank=True, editable=False)
    held_until = models.DateTimeField(
        null=True,
        blank=True,
        help_text="It fails again and again, and is not used before this time although heard.",
    )
    incarnation = models.BigIntegerField(default=1)
    actor = models.BigIntegerField(default=0)
    version = models.CharField(max_length=255, blank=True)
    metadata = models.JSONField(default=dict, blank=True)
    last_seen = models.DateTimeField()
    state_changed_at = models.DateTimeField()
    disk_free_bytes = models.BigIntegerField(
        "free bytes", null=True, blank=True, help_text="On the disk with its data."
    )
    disk_total_bytes = models.BigIntegerField("size of its disk", null=True, blank=True)
    room_bytes = models.BigIntegerField(null=True, blank=True, editable=False)
    disk_problems = models.JSONField(null=True, blank=True, editable=False)
    is_self = models.BooleanField("this node", default=False)

    class Meta:
        ordering = ["node_id"]

    def __str__(self) -> str:
        return self.node_id


class NodeTransition(models.Model):
    """A change of a node's state or liveness."""

    node = models.ForeignKey(Node, on_delete=models.CASCADE, related_name="transitions")
    old = models.CharField(max_length=8, blank=True)
    new = models.CharField(max_length=8)
    incarnation = models.BigIntegerField()
    reason = models.CharField(max_length=255, blank=True)
    created_at = models.DateTimeField()

    class Meta:
        ordering = ["-id"]

    def __str__(self) -> str:
        return f"{self.old or 'unknown'} to {self.new}"


class RemovedNode(models.Model):
    """A node that was removed, with the writer id it had; kept forever."""

    node_id = models.CharField("node", max_length=63)
    actor = models.BigIntegerField("writer id")
    epoch = models.BigIntegerField(help_text="Membership epoch that the removal began.")
    removed_by = models.CharField(max_length=255, blank=True)
    removed_at = models.DateTimeField()

    class Meta:
        ordering = ["-epoch"]
        verbose_name = "removed node"
        constraints = [
            models.UniqueConstraint(fields=["node_id", "actor"], name="cluster_removed_once"),
        ]

    def __str__(self) -> str:
        return f"{self.node_id} (epoch {self.epoch})"


class LeaveState(models.TextChoices):
    WAITING = "waiting", "Waiting for the worker"
    RUNNING = "running", "Running"
    DONE = "done", "Has left"
    FAILED = "failed", "Failed"
    CANCELLED = "cancelled", "Cancelled"


class LeaveRun(models.Model):
    """An attempt of this node to leave the cluster, and its progress."""

    state = models.CharField(max_length=9, choices=LeaveState.choices, default=LeaveState.WAITING)
    step = models.CharField(max_length=100, blank=True)
    done = models.BigIntegerField(default=0)
    total = models.BigIntegerField(default=0)
    rate_per_second = models.FloatField("per second", default=0.0)
    is_cancelled = models.BooleanField("called off", default=False)
    error = models.TextField(blank=True)
    told = models.JSONField("nodes that know", default=list, blank=True)
    requested_by = models.CharField(max_length=150, blank=True)
    owner = models.CharField(max_length=16, blank=True)
    created_at = models.DateTimeField()
    updated_at = models.DateTimeField()
    finished_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        ordering = ["-id"]
        verbose_name = "leave"

    def __str__(self) -> str:
        return f"{self.get_state_display()}: {self.step}" if self.step else self.get_state_display()


class SeedContact(models.Model):
    """The node that responded at a seed address; it may advertise another address.

    A seed that belongs to another cluster has a `problem` and no `node_id`.
    """

    address = models.CharField(max_length=255, unique=True)
    node_id = models.CharField(max_length=63)
    met_at = models.DateTimeField()
    problem = models.CharField(max_length=500, blank=True, default="")

    def __str__(self) -> str:
        return self.address


class PeerView(models.Model):
    """How one node sees another.

    `reaches` is whether its heartbeats are answered: a node may be heard, because its own
    heartbeats arrive, and yet not be reached.
    """

    observer = models.CharField(max_length=63)
    node_id = models.CharField("node", max_length=63)
    liveness = models.CharField(max_length=7, choices=_choices(Liveness))
    reaches = models.BooleanField(default=False)
    rtt_ms = models.FloatField("round trip", default=0.0)
    since = models.DateTimeField()
    told_at = models.DateTimeField()

    class Meta:
        ordering = ["observer", "node_id"]
        constraints = [
            models.UniqueConstraint(fields=["observer", "node_id"], name="cluster_one_view"),
        ]

    def __str__(self) -> str:
        return f"{self.observer} sees {self.node_id} {self.liveness}"


class JoinToken(models.Model):
    """A token that lets one new node join.

    Its text is not stored. A hash of it is, encrypted with the cluster secret.
    """

    token_id = models.CharField("token", max_length=12, unique=True)
    sealed_key = models.CharField(max_length=255, editable=False)
    is_preapproved = models.BooleanField(
        "approved beforehand",
        default=False,
        help_text="Let the node in as soon as it asks, without a further question.",
    )
    state = models.CharField(
        max_length=8, choices=_choices(TokenState), default=TokenState.OPEN.value
    )
    node_id = models.CharField("node", max_length=63, blank=True)
    address = models.CharField(max_length=255, blank=True)
    version = models.CharField(max_length=255, blank=True)
    fingerprint = models.CharField(max_length=39, blank=True)
    created_by = models.CharField("made by", max_length=255, blank=True)
    created_at = models.DateTimeField("made at")
    expires_at = models.DateTimeField()
    changed_by = models.CharField("last step by", max_length=255, blank=True)
    changed_at = models.DateTimeField("last step at")

    class Meta:
        ordering = ["-created_at", "token_id"]
        verbose_name = "join token"

    def __str__(self) -> str:
        return self.token_id


class JoinVote(models.Model):
    """This member's vote on which node may use a join token."""

    token_id = models.CharField(max_length=12, unique=True)
    promised_number = models.BigIntegerField(default=0)
    promised_by = models.CharField(max_length=63, blank=True)
    accepted_number = models.BigIntegerField(default=0)
    accepted_by = models.CharField(max_length=63, blank=True)
    value = models.CharField(max_length=39, blank=True)
    voted_at = models.DateTimeField()

    def __str__(self) -> str:
        return f"{self.token_id}: {self.value or 'nobody'}"


class ClusterSecret(models.Model):
    """A secret that members sign with, or did; there is none before the first rotation.

    It is encrypted with RS3GW_CLUSTER_SECRET, which stays the same.
    """

    name = models.CharField(max_length=8, unique=True)
    sealed = models.CharField(max_length=500, editable=False)
    made_by = models.CharField(max_length=255, blank=True)
    made_at_ms = models.BigIntegerField(default=0)
    signs_from_ms = models.BigIntegerField(default=0)
    ends_at_ms = models.BigIntegerField(default=0)

    def __str__(self) -> str:
        return self.name
