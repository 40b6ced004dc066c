"""The progress of members, evictions, and the objects quarantined when a node rejoins."""

from django.db import models
from django.db.models import Q

from rs3gw.storage.fields import KeyField


class MemberFrontier(models.Model):
    """The progress that a member last reported: what it has applied, and what has left its log.

    It belongs to a disk: after a new one, the member begins again.
    """

    node_id = models.CharField(max_length=63)
    actor = models.BigIntegerField()
    incarnation = models.BigIntegerField()
    frontiers = models.JSONField(default=dict)
    settled = models.JSONField(default=dict)
    told_at = models.DateTimeField()

    class Meta:
        constraints = [
            models.UniqueConstraint(
                fields=["node_id", "actor"], name="replication_one_frontier_a_disk"
            ),
        ]

    def __str__(self) -> str:
        return f"{self.node_id}, disk {self.actor}"


class ToldArrival(models.Model):
    """The progress of a disk's lanes to other regions, as its node last reported it.

    It is kept longer than the disk, because other nodes take over what was written there.
    """

    disk = models.BigIntegerField(primary_key=True)
    regions = models.JSONField(default=dict)
    told_at = models.DateTimeField()

    def __str__(self) -> str:
        return f"disk {self.disk}"


class Eviction(models.Model):
    """A member that was down for longer than its changes were kept; ended when it has joined again.

    The member gets a row of its own when it learns of it, with the progress of its writers and its
    log at that time, because later changes are not outdated.
    """

    node_id = models.CharField("node", max_length=63)
    actor = models.BigIntegerField()
    incarnation = models.BigIntegerField()
    reason = models.CharField(max_length=255)
    decided_by = models.CharField(max_length=150)
    evicted_at = models.DateTimeField()
    ended_at = models.DateTimeField(null=True, blank=True)
    outcome = models.CharField(max_length=255, blank=True, default="")
    own_frontier = models.JSONField(default=dict, blank=True)
    own_log_id = models.BigIntegerField(default=0)

    class Meta:
        ordering = ["-id"]
        constraints = [
            models.UniqueConstraint(
                fields=["node_id"],
                condition=Q(ended_at__isnull=True),
                name="replication_one_open_eviction",
            ),
        ]

    def __str__(self) -> str:
        return f"{self.node_id}: {self.reason}"


class AbsentChanges(models.Model):
    """A range of a writer's changes; see `replication.repair.absent_changes`."""

    actor = models.BigIntegerField()
    low = models.BigIntegerField()
    high = models.BigIntegerField()

    class Meta:
        default_permissions = ()
        indexes = [models.Index(fields=["actor", "low"], name="replication_absent_changes")]

    def __str__(self) -> str:
        return f"{self.actor}: {self.low} to {self.high}"


class SkippedEvent(models.Model):
    """Events of this node that a member will never be sent, or all members if `destination` is "".

    Members are notified until they have closed the gap; otherwise their frontier would stop there.
    """

    destination = models.CharField(max_length=63, blank=True, default="")
    actor = models.BigIntegerField()
    low = models.BigIntegerField()
    high = models.BigIntegerField()
    created_at = models.DateTimeField()

    def __str__(self) -> str:
        return f"{self.actor}: {self.low} to {self.high}"


class QuarantineOutcome(models.TextChoices):
    OPEN = "open", "Waits for a decision"
    ACCEPTED = "accepted", "Written again"
    DISCARDED = "discarded", "Discarded"


class QuarantinedVersion(models.Model):
    """An object that a node had when it joined again and that the region does not have.

    It may have been written here while the node was cut off, or have been deleted everywhere else.
    `entry` is its index entry as an event; its bodies are kept.
    """

    bucket = KeyField(max_length=63)
    bucket_incarnation = models.CharField(max_length=36)
    key = KeyField()
    version_id = models.CharField(max_length=64)
    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    size_bytes = models.BigIntegerField(default=0)
    reason = models.CharField(max_length=255)
    entry = models.JSONField()
    created_at = models.DateTimeField()
    outcome = models.CharField(
        max_length=9, choices=QuarantineOutcome.choices, default=QuarantineOutcome.OPEN
    )
    decided_by = models.CharField(max_length=150, blank=True, default="")
    decided_at = models.DateTimeField(null=True, blank=True)

    class Meta:
        ordering = ["-id"]
        verbose_name = "object in quarantine"
        verbose_name_plural = "objects in quarantine"
        constraints = [
            models.UniqueConstraint(fields=["actor", "seq"], name="replication_quarantined_dot"),
        ]

    def __str__(self) -> str:
        return f"{self.bucket}/{self.key}"


class BucketFarewell(models.Model):
    """The progress of a deleted bucket until its row is removed.

    Attributes:
        mark: Frontiers that everyone has to reach before the next step.
        is_last: Whether the row is removed then.
    """

    bucket_id = models.BigIntegerField(primary_key=True)
    mark = models.JSONField(default=dict)
    is_last = models.BooleanField(default=False)

    def __str__(self) -> str:
        return f"bucket {self.bucket_id}"


class UpkeepCount(models.Model):
    """The number of obsolete rows of one kind that were removed."""

    name = models.CharField(primary_key=True, max_length=24)
    removed = models.BigIntegerField(default=0)

    def __str__(self) -> str:
        return self.name
