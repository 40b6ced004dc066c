"""The event log, the lanes that send it, and which events of other nodes were applied here."""

from typing import Any

from django.db import models

from replication.core.failure_causes import explain
from rs3gw.common.logs.request_ids import request_id_of_event
from rs3gw.storage.fields import KeyField


class ReplicationEventRecord(models.Model):
    """An event in this node's log, written in the transaction of its change.

    `(actor, seq)` identifies the event on all nodes. `(shard, position)` is its place in this
    node's log. The two differ for changes of another region, which this node passes on to its
    members.
    """

    shard = models.PositiveSmallIntegerField()
    position = models.BigIntegerField()
    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    hlc = models.BigIntegerField()
    event_id = models.CharField(max_length=36)
    kind = models.CharField(max_length=32)
    origin_node = models.CharField(max_length=63)
    origin_region = models.CharField(max_length=63)
    via = models.JSONField(default=list)
    bucket = KeyField(blank=True, default="")
    bucket_incarnation = models.CharField(max_length=36, blank=True, default="")
    key = KeyField(blank=True, default="")
    version_id = models.CharField(max_length=64, blank=True, default="")
    context = models.JSONField(default=dict)
    body_sha256 = models.CharField(max_length=64, blank=True, default="")
    body_size_bytes = models.BigIntegerField(default=0)
    payload = models.JSONField(default=dict)
    created_at = models.DateTimeField(db_index=True)

    class Meta:
        verbose_name = "event"
        constraints = [
            models.UniqueConstraint(fields=["shard", "position"], name="replication_log_position"),
            models.UniqueConstraint(fields=["actor", "seq"], name="replication_log_dot"),
        ]
        indexes = [models.Index(fields=["bucket", "key"], name="replication_log_key")]

    def __str__(self) -> str:
        return f"{self.kind} {self.bucket}/{self.key}".rstrip("/")

    @property
    def request_id(self) -> str:
        return request_id_of_event(self.event_id)

    @property
    def public_payload(self) -> dict[str, Any]:
        """The payload for display, without values of settings and without key material."""
        payload = {name: value for name, value in self.payload.items() if name != "value"}
        headers = payload.get("headers")
        if isinstance(headers, dict) and isinstance(headers.get("encryption"), dict):
            payload["headers"] = headers | {"encryption": {"alg": headers["encryption"].get("alg")}}
        return payload


class DestinationKind(models.TextChoices):
    MEMBER = "member", "Node of this region"
    REGION = "region", "Remote region"


class LaneState(models.TextChoices):
    RUNNING = "running", "Running"
    PAUSED = "paused", "Paused"
    HELD = "held", "Held for a decision"
    RESYNC = "resync", "Needs a new copy"


class Lane(models.Model):
    """The queue of one shard of the log to one destination.

    Everything up to `cursor` was delivered, is not meant for this destination, or has a row in
    `Delivery`. `lease_token` stops a worker whose lease has run out.
    """

    destination_kind = models.CharField(max_length=6, choices=DestinationKind.choices)
    destination = models.CharField(max_length=63)
    shard = models.PositiveSmallIntegerField(default=0)
    state = models.CharField(max_length=7, choices=LaneState.choices, default=LaneState.RUNNING)
    cursor = models.BigIntegerField(default=0)
    peer_actor = models.BigIntegerField(default=0)
    lease_until = models.DateTimeField(null=True, blank=True)
    lease_token = models.CharField(max_length=32, blank=True, default="")
    attempts = models.PositiveIntegerField(default=0)
    next_attempt_at = models.DateTimeField(null=True, blank=True)
    last_error = models.TextField(blank=True, default="")
    last_error_at = models.DateTimeField(null=True, blank=True)
    last_success_at = models.DateTimeField(null=True, blank=True)
    events_delivered = models.BigIntegerField(default=0)
    bytes_delivered = models.BigIntegerField(default=0)
    rate_bytes_per_second = models.FloatField(default=0.0)
    peak_bytes_per_second = models.FloatField(default=0.0)
    last_lag_seconds = models.FloatField(default=0.0)
    throttled_seconds = models.FloatField(default=0.0)
    waiting_bytes = models.BigIntegerField(default=0, help_text="As measured a minute ago.")
    # Measured with `waiting_bytes`: events that no rule sends, and the oldest one that is sent.
    left_out = models.BigIntegerField(default=0, db_default=0, editable=False)
    waiting_since = models.DateTimeField(null=True, editable=False)
    pause = models.JSONField(null=True, editable=False)
    bytes_saved = models.BigIntegerField(default=0, help_text="Bytes saved by compression.")

    class Meta:
        ordering = ["destination_kind", "destination", "shard"]
        constraints = [
            models.UniqueConstraint(
                fields=["destination_kind", "destination", "shard"], name="replication_one_lane"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.destination} / {self.shard}"


class DeliveryState(models.TextChoices):
    RETRY = "retry", "Waiting to be sent"
    PARKED = "parked", "Parked: needs a person"
    DONE = "done", "Delivered after all"
    SKIPPED = "skipped", "Skipped by a person"


class Delivery(models.Model):
    """An event that was not delivered when its lane passed it.

    After a failure, the lane itself sends it again. An event with a large body, or whose rule has
    no bandwidth left, has a `stream`: it is sent apart from the lane, in log order with the others
    of its stream. `cause` is one of `replication.core.failure_causes`, empty if nothing has failed.
    """

    lane = models.ForeignKey(Lane, on_delete=models.CASCADE, related_name="deliveries")
    event = models.ForeignKey(
        ReplicationEventRecord, on_delete=models.CASCADE, related_name="deliveries"
    )
    state = models.CharField(max_length=7, choices=DeliveryState.choices)
    stream = models.CharField(max_length=70, blank=True, default="")
    attempts = models.PositiveIntegerField(default=0)
    next_attempt_at = models.DateTimeField(null=True, blank=True)
    cause = models.CharField(max_length=24, blank=True, default="")
    reason = models.TextField(blank=True, default="")
    created_at = models.DateTimeField()
    settled_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        verbose_name_plural = "deliveries"
        constraints = [
            models.UniqueConstraint(fields=["lane", "event"], name="replication_one_delivery"),
        ]
        indexes = [
            models.Index(fields=["lane", "state", "next_attempt_at"], name="replication_due"),
            models.Index(
                fields=["state", "lane", "stream", "next_attempt_at"], name="replication_streams"
            ),
            models.Index(
                fields=["state", "cause", "lane", "next_attempt_at"], name="replication_causes"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.event_id} to {self.lane_id}: {self.state}"

    @property
    def why(self) -> str:
        """Return a readable reason why the event is not delivered."""
        is_open = self.state in (DeliveryState.PARKED, DeliveryState.RETRY)
        return explain(self.cause, self.reason) if is_open else str(self.reason)


class AppliedActor(models.Model):
    """The events of a writer that were applied here: all up to `frontier`, and `islands`.

    So an event that arrives twice is applied once, and other nodes can ask how far this one is. Of
    a writer of another `region`, many events may never be sent here; up to `settled`, its node has
    nothing left to send.
    """

    actor = models.BigIntegerField(primary_key=True)
    frontier = models.BigIntegerField(default=0)
    islands = models.JSONField(default=list)
    is_remote = models.BooleanField(default=False)
    region = models.CharField(max_length=63, blank=True, default="")
    settled = models.BigIntegerField(default=0)
    events_applied = models.BigIntegerField(default=0)
    last_applied_at = models.DateTimeField(null=True, blank=True)

    def __str__(self) -> str:
        return f"{self.actor} up to {self.frontier}"
