"""Deletes between regions: their number, and those that wait for a decision."""

from django.db import models

from rs3gw.storage.fields import KeyField


class HoldState(models.TextChoices):
    COUNTING = "counting", "Counting"
    HELD = "held", "Held for a decision"
    RELEASED = "released", "Released"
    REJECTED = "rejected", "Rejected"
    KEPT = "kept", "Can be undone"
    UNDOING = "undoing", "Being undone"


class DeleteHold(models.Model):
    """The deletes of a bucket that one node gets from another region, or sends there.

    Only that node uses the counters of a window. If it holds deletes back, every node of the region
    gets the row, through two registers of its name: one for what is held, one for the decision.
    `decision` is what an operator asked for and the node has not done yet.

    A row without a node shows a wave of deletes that have taken effect, and can be undone; see
    `replication.regions.kept_deletes`.
    """

    name = models.CharField(max_length=255, unique=True)
    node_id = models.CharField("held by", max_length=63)
    region = models.CharField("other region", max_length=63)
    is_outgoing = models.BooleanField("sent there", default=False)
    bucket = models.CharField(max_length=63, db_index=True)
    state = models.CharField(
        max_length=8, choices=HoldState.choices, default=HoldState.COUNTING, db_index=True
    )
    window_at = models.FloatField(default=0.0)
    window_deletes = models.BigIntegerField(default=0)
    free_until = models.FloatField(default=0.0)
    held = models.BigIntegerField("deletes", default=0)
    sample = models.JSONField("some of the keys", default=list, blank=True)
    held_since = models.DateTimeField(null=True, blank=True)
    decision = models.CharField(max_length=8, blank=True, default="")
    decided_by = models.CharField(max_length=150, blank=True, default="")
    decided_at = models.DateTimeField(null=True, blank=True)
    kept_bytes = models.BigIntegerField(default=0, db_default=0)
    kept_until = models.DateTimeField(null=True, blank=True)
    is_bucket_deleted = models.BooleanField("bucket deleted", default=False, db_default=False)
    undone = models.BigIntegerField(default=0, db_default=0)
    problem = models.TextField(blank=True, default="", db_default="")
    work_due = models.DateTimeField(null=True, blank=True, db_index=True)

    class Meta:
        verbose_name = "hold of deletes"
        verbose_name_plural = "held deletes"
        ordering = ["-held_since", "name"]

    def __str__(self) -> str:
        return f"{self.bucket}, {'to' if self.is_outgoing else 'from'} {self.region}"

    @property
    def is_wave(self) -> bool:
        return not self.node_id


class HeldDelete(models.Model):
    """A delete that this node holds back until somebody decides."""

    hold = models.ForeignKey(DeleteHold, on_delete=models.CASCADE, related_name="deletes")
    actor = models.BigIntegerField()
    seq = models.BigIntegerField()
    key = KeyField()
    event = models.JSONField()

    class Meta:
        constraints = [
            models.UniqueConstraint(fields=["actor", "seq"], name="replication_one_held_delete"),
        ]

    def __str__(self) -> str:
        return str(self.key)
