"""What a node keeps between its comparisons with other regions. Losing it only costs time."""

from django.db import models

from rs3gw.storage.fields import KeyField
from rs3gw.storage.models import Bucket


class AcceptedDifference(models.Model):
    """By how much the sum of a span exceeded that of its copy when all its keys were right."""

    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE, db_index=False, related_name="+")
    region = models.CharField(max_length=63)
    basis = models.CharField(max_length=16)
    actor = models.BigIntegerField()
    span = models.BigIntegerField()
    amount = models.BigIntegerField()
    until_ms = models.BigIntegerField(default=0)

    class Meta:
        default_permissions = ()
        indexes = [models.Index(fields=["region", "id"], name="replication_oldest_accepted")]
        constraints = [
            models.UniqueConstraint(
                fields=["bucket", "region", "actor", "span"], name="replication_one_accepted"
            ),
        ]

    def __str__(self) -> str:
        return f"span {self.span} of {self.actor} in {self.region}"


class ComparisonCursor(models.Model):
    """Where the next scheduled comparison goes on in a bucket that exceeds its budget.

    Attributes:
        tally: That of the job which stopped; empty between two passes.
        left_before: How many keys the last whole pass left different; None before the first.
    """

    bucket = models.ForeignKey(Bucket, on_delete=models.CASCADE, db_index=False, related_name="+")
    region = models.CharField(max_length=63)
    basis = models.CharField(max_length=16)
    key = KeyField(blank=True)
    tally = models.JSONField()
    left_before = models.BigIntegerField(null=True)
    saved_at = models.DateTimeField()

    class Meta:
        default_permissions = ()
        constraints = [
            models.UniqueConstraint(fields=["bucket", "region"], name="replication_one_cursor"),
        ]

    def __str__(self) -> str:
        return f"{self.bucket_id} in {self.region}"
